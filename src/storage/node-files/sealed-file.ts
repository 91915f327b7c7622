/**
 * Small JSON state files of a node, replaced atomically. A checksum over the text of their content reveals corruption:
 *
 *   {"format":1,"crc":"<8 hex digits>","state":…}
 */

import { crc32 } from '../../core/crc32.ts';
import type { Disk } from '../../ports/disk.ts';
import { publishVitalFile } from './publish-file.ts';

export interface SealedFile {
  readonly path: string;
  readonly format: number;
  /** Earliest format with the same content; only the current format by default. */
  readonly formatMin?: number;
  /** The name of the field with the content. */
  readonly field: 'state' | 'peers';
  /** Longer files are rejected. */
  readonly bytesMax: number;
}

/** The file is corrupt or has an unsupported format. The message is worded to follow the name of the file. */
export class DamagedContent extends Error {
  /** The format of the file, if another release wrote it. */
  readonly format: number | undefined;

  constructor(message: string, format?: number) {
    super(message);
    this.format = format;
  }
}

/** The content as JSON text; undefined if there is no file. Throws `DamagedContent` and disk errors. */
export async function readSealed(disk: Disk, sealed: SealedFile): Promise<string | undefined> {
  const text = await readText(disk, sealed.path, sealed.bytesMax);
  if (text === undefined) return undefined;
  const format = Number(/^\{"format":(\d+)/.exec(text)?.[1] ?? sealed.format);
  const { formatMin = sealed.format } = sealed;
  if (format < formatMin || format > sealed.format) throw new DamagedContent(`has format ${format}`, format);
  const start = `{"format":${format},"crc":"`;
  const middle = `","${sealed.field}":`;
  const contentAt = start.length + 8 + middle.length;
  const content = text.slice(contentAt, text.lastIndexOf('}'));
  if (text !== `${start}${checksumText(content)}${middle}${content}}\n`) {
    throw new DamagedContent('does not match its checksum');
  }
  return content;
}

/** Replaces the file; durable when it resolves. */
export async function writeSealed(
  disk: Disk,
  { path, format, field }: SealedFile,
  content: string,
): Promise<void> {
  const text = `{"format":${format},"crc":"${checksumText(content)}","${field}":${content}}\n`;
  await publishVitalFile(disk, path, new TextEncoder().encode(text));
}

/** The text of a file in the data directory; undefined if the file doesn't exist. */
export async function readText(disk: Disk, path: string, bytesMax: number): Promise<string | undefined> {
  if (!(await disk.list('')).some(({ name }) => name === path)) return undefined;
  const file = await disk.open(path, 'read');
  try {
    const length = await file.size();
    if (length > bytesMax) throw new DamagedContent(`has ${length} bytes`);
    const bytes = new Uint8Array(length);
    return new TextDecoder().decode(bytes.subarray(0, await file.read(bytes, 0)));
  } finally {
    await file.close();
  }
}

/** Eight hexadecimal digits. */
export function checksumText(text: string): string {
  return crc32(new TextEncoder().encode(text)).toString(16).padStart(8, '0');
}
