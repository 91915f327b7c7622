/**
 * Instruments a WebAssembly module with loop metering, so that no loop in it can block the process.
 *
 * At the head of every loop the module decrements a counter, and calls one of its imports when the counter reaches zero. The import resets
 * the counter, or throws. This covers all long-running work, including pattern matching and sorting, which the Lua interpreter itself
 * cannot interrupt.
 *
 * Functions, types and globals keep their indexes, since the counter is added after the last global. Layout of a module:
 * https://webassembly.github.io/spec/core/binary/modules.html
 */

const sectionIds = { import: 2, global: 6, export: 7, code: 10 };
const externalKinds = { function: 0, table: 1, memory: 2, global: 3 };
const i32 = 0x7f;

/** The name under which the counter is exported. The counter starts at 1, so the first loop iteration calls the import. */
const iterationsLeftExport = 'iterationsLeft';

/**
 * Returns the module with its loops instrumented. `asks` names the import to call when the counter reaches zero. That function must take no
 * parameters and return one number, which is ignored.
 */
export function meteredModule(module: Uint8Array, asks: string): Uint8Array<ArrayBuffer> {
  const reader = new Reader(module, 8);
  const sections: { readonly id: number; readonly start: number; readonly end: number }[] = [];
  while (reader.at < module.length) {
    const id = reader.byte();
    const bytes = reader.unsigned();
    sections.push({ id, start: reader.at, end: reader.at + bytes });
    reader.at += bytes;
  }
  const sectionOf = (id: number): Reader => {
    const section = sections.find((candidate) => candidate.id === id);
    if (section === undefined) throw new Error(`the WebAssembly module has no section with id ${id}`);
    return new Reader(module, section.start);
  };
  const imports = importsOf(sectionOf(sectionIds.import));
  const ask = imports.functions.indexOf(asks);
  if (ask < 0) throw new Error(`the WebAssembly module does not import ${asks}`);
  const counter = imports.globals + sectionOf(sectionIds.global).unsigned();
  const check = [
    ...[0x23, ...unsigned(counter), 0x41, 1, 0x6b, 0x24, ...unsigned(counter)], // counter -= 1
    ...[0x23, ...unsigned(counter), 0x45, 0x04, 0x40], // if (counter == 0)
    ...[0x10, ...unsigned(ask), 0x1a, 0x0b], // ask()
  ];

  const parts: Uint8Array[] = [module.subarray(0, 8)];
  for (const { id, start, end } of sections) {
    const section = new Reader(module, start);
    let content: Uint8Array = module.subarray(start, end);
    if (id === sectionIds.global) {
      content = withEntry(section, end, [i32, 1, 0x41, 1, 0x0b]);
    } else if (id === sectionIds.export) {
      const name = Buffer.from(iterationsLeftExport);
      content = withEntry(section, end, [name.length, ...name, externalKinds.global, ...unsigned(counter)]);
    } else if (id === sectionIds.code) {
      content = meteredCode(section, Uint8Array.from(check));
    }
    parts.push(Uint8Array.from([id, ...unsigned(content.length)]), content);
  }
  return new Uint8Array(Buffer.concat(parts));
}

function importsOf(reader: Reader): { readonly functions: readonly string[]; readonly globals: number } {
  const functions: string[] = [];
  let globals = 0;
  for (let left = reader.unsigned(); left > 0; left--) {
    reader.text();
    const name = reader.text();
    const kind = reader.byte();
    if (kind === externalKinds.function) {
      functions.push(name);
      reader.unsigned();
    } else if (kind === externalKinds.global) {
      globals++;
      reader.at += 2;
    } else {
      if (kind === externalKinds.table) reader.at++;
      const hasMax = (reader.byte() & 1) === 1;
      reader.unsigned();
      if (hasMax) reader.unsigned();
    }
  }
  return { functions, globals };
}

/** Returns the content of a section with `entry` appended to its list of entries. */
function withEntry(section: Reader, end: number, entry: readonly number[]): Uint8Array {
  const count = section.unsigned();
  return Buffer.concat([
    Uint8Array.from(unsigned(count + 1)),
    section.bytes.subarray(section.at, end),
    Uint8Array.from(entry),
  ]);
}

function meteredCode(reader: Reader, check: Uint8Array): Uint8Array {
  const count = reader.unsigned();
  const parts: Uint8Array[] = [Uint8Array.from(unsigned(count))];
  for (let left = count; left > 0; left--) {
    const bytes = reader.unsigned();
    const end = reader.at + bytes;
    const body: Uint8Array[] = [];
    let copied = reader.at;
    for (let groups = reader.unsigned(); groups > 0; groups--) {
      reader.unsigned();
      reader.byte();
    }
    const start = reader.at;
    for (const place of loopsIn(reader.bytes.subarray(start, end))) {
      body.push(reader.bytes.subarray(copied, start + place), check);
      copied = start + place;
    }
    body.push(reader.bytes.subarray(copied, end));
    parts.push(Uint8Array.from(unsigned(body.reduce((sum, part) => sum + part.length, 0))), ...body);
    reader.at = end;
  }
  return Buffer.concat(parts);
}

/** The offsets just after each `loop` instruction. Supports the instructions that C compilers emit without SIMD. */
function loopsIn(code: Uint8Array): readonly number[] {
  const text = Buffer.from(code).toString('latin1');
  const reader = new Reader(code, 0);
  const places: number[] = [];
  for (;;) {
    plainInstructions.lastIndex = reader.at;
    plainInstructions.test(text);
    reader.at = plainInstructions.lastIndex;
    if (reader.at === code.length) return places;
    const instruction = reader.byte();
    if (instruction === 0x03) {
      reader.unsigned();
      places.push(reader.at);
    } else if (instruction === 0x0e) {
      for (let labels = reader.unsigned() + 1; labels > 0; labels--) reader.unsigned();
    } else {
      throw new Error(`unsupported WebAssembly instruction 0x${instruction.toString(16)}`);
    }
  }
}

/**
 * Matches a sequence of instructions other than `loop` and `br_table`. The module has several hundred thousand such instructions, and is
 * scanned at node startup. The JIT has not warmed up by then, so this regular expression is ten times as fast as a JavaScript loop.
 */
const plainInstructions = ((): RegExp => {
  // LEB128: seven bits per byte; the last byte has its high bit clear.
  const number = '[\\x80-\\xff]*[\\x00-\\x7f]';
  const instructions = [
    '[\\x00\\x01\\x05\\x0b\\x0f\\x1a\\x1b\\x45-\\xc4]', // no operand: else, end, return, drop, select, arithmetic
    `[\\x02\\x04\\x0c\\x0d\\x10\\x20-\\x26\\x3f-\\x42]${number}`, // blocks, branches, calls, variables, memory size, integer constants
    `[\\x11\\x28-\\x3e]${number}${number}`, // indirect calls, loads and stores
    '\\x43[^]{4}', // floating-point constants
    '\\x44[^]{8}',
    '\\xfc(?:[\\x00-\\x07]|\\x0a[^]{2}|\\x0b[^])', // saturating conversions, memory.copy, memory.fill
  ];
  return new RegExp(`(?:${instructions.join('|')})*`, 'y');
})();

class Reader {
  readonly bytes: Uint8Array;
  at: number;

  constructor(bytes: Uint8Array, at: number) {
    this.bytes = bytes;
    this.at = at;
  }

  byte(): number {
    const byte = this.bytes[this.at++];
    if (byte === undefined) throw new Error('the WebAssembly module is truncated');
    return byte;
  }

  /** Reads an unsigned LEB128 number. It can also be used to skip a signed number. */
  unsigned(): number {
    let value = 0;
    for (let scale = 1; ; scale *= 128) {
      const byte = this.byte();
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) return value;
    }
  }

  text(): string {
    const bytes = this.unsigned();
    this.at += bytes;
    return Buffer.from(this.bytes.subarray(this.at - bytes, this.at)).toString();
  }
}

function unsigned(value: number): number[] {
  return value < 128 ? [value] : [(value & 0x7f) | 0x80, ...unsigned(Math.floor(value / 128))];
}
