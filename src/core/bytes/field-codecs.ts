/**
 * Declarative binary codecs: each part of a message, value or file is described once, for both writing and reading. Fields are listed in
 * the order in which they are encoded.
 */

import { FieldWriter, type FieldReader } from './field-io.ts';

export interface Field<Value> {
  /** The field's length in bytes, or a function that computes the length from the value. */
  readonly bytes: number | ((value: Value) => number);
  readonly write: (writer: FieldWriter, value: Value) => unknown;
  readonly read: (reader: FieldReader) => Value;
}

export type StructFields<Value> = { readonly [Name in keyof Value]-?: Field<Value[Name]> };

export function encodedLength<Value>({ bytes }: Field<Value>, value: Value): number {
  return typeof bytes === 'number' ? bytes : bytes(value);
}

export function encodeField<Value>(field: Field<Value>, value: Value): Uint8Array {
  const writer = new FieldWriter(new Uint8Array(encodedLength(field, value)));
  field.write(writer, value);
  return writer.output;
}

export const uint8: Field<number> = {
  bytes: 1,
  write: (writer, value) => writer.uint8(value),
  read: (reader) => reader.uint8(),
};

export const uint16: Field<number> = {
  bytes: 2,
  write: (writer, value) => writer.uint16(value),
  read: (reader) => reader.uint16(),
};

export const uint32: Field<number> = {
  bytes: 4,
  write: (writer, value) => writer.uint32(value),
  read: (reader) => reader.uint32(),
};

export const uint48: Field<number> = {
  bytes: 6,
  write: (writer, value) => writer.uint48(value),
  read: (reader) => reader.uint48(),
};

export const flag: Field<boolean> = {
  bytes: 1,
  write: (writer, value) => writer.uint8(Number(value)),
  read: (reader) => reader.uint8() === 1,
};

/** Up to 255 ASCII characters, after a length byte. */
export const shortText: Field<string> = {
  bytes: (text) => 1 + text.length,
  write: (writer, text) => writer.uint8(text.length).ascii(text),
  read: (reader) => reader.ascii(reader.uint8()),
};

/** Up to 255 bytes, after a length byte. Reading copies them. */
export const shortBytes: Field<Uint8Array> = {
  bytes: ({ length }) => 1 + length,
  write: (writer, bytes) => writer.uint8(bytes.length).bytes(bytes),
  read: (reader) => new Uint8Array(reader.bytes(reader.uint8())),
};

/** An enum, encoded as one byte: the value's index in `names`. */
export function oneOf<Name>(names: readonly Name[]): Field<Name> {
  return {
    bytes: 1,
    write: (writer, name) => writer.uint8(names.indexOf(name)),
    read: (reader) => {
      const index = reader.uint8();
      const name = names[index];
      if (name === undefined) throw reader.error(`has the unknown enum value ${index}`);
      return name;
    },
  };
}

/** A struct: several fields, encoded one after another. */
export function struct<Value extends object>(fields: StructFields<Value>): Field<Value> {
  const entries = Object.entries(fields) as [keyof Value, Field<unknown>][];
  const lengths = entries.map(([, { bytes }]) => bytes);
  const isFixed = lengths.every((bytes) => typeof bytes === 'number');
  return {
    bytes: isFixed
      ? lengths.reduce((total, bytes) => total + bytes, 0)
      : (value) => entries.reduce((total, [name, field]) => total + encodedLength(field, value[name]), 0),
    write: (writer, value) => {
      for (const [name, field] of entries) field.write(writer, value[name]);
    },
    read: (reader) => {
      const value: Partial<Record<keyof Value, unknown>> = {};
      for (const [name, field] of entries) value[name] = field.read(reader);
      return value as Value;
    },
  };
}

/** A list that extends to the end of the input. For fixed-size items, the count is validated before any item is read. */
export function listOf<Item>(
  itemField: Field<Item>,
  countMax: number,
  check: (list: readonly Item[]) => void = () => undefined,
): Field<readonly Item[]> {
  return {
    bytes: (list) => list.reduce((total, element) => total + encodedLength(itemField, element), 0),
    write: (writer, list) => {
      for (const element of list) itemField.write(writer, element);
    },
    read: (reader) => {
      const list: Item[] = [];
      if (typeof itemField.bytes === 'number') reader.countItems(itemField.bytes, countMax);
      while (reader.remainingBytes > 0) {
        if (list.length >= countMax) throw reader.error(`has more than ${countMax} items`);
        list.push(itemField.read(reader));
      }
      check(list);
      return list;
    },
  };
}
