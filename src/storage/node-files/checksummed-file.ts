/**
 * Small JSON state files of a node. They are replaced atomically, and a checksum of their content detects corruption:
 *
 * `{"format":1,"crc":"<8 hex digits>","state":…}`
 */

import { crc32 } from '../../core/bytes/crc32.ts';
import type { Disk } from '../../ports/disk.ts';
import { writeEssentialFile } from './atomic-write.ts';

export interface ChecksummedFile {
  readonly path: string;
  readonly format: number;
  /** The oldest format that can be read. Defaults to `format`. */
  readonly formatMin?: number;
  /** The name of the JSON field that holds the content. */
  readonly field: 'state' | 'peers';
  /** Maximum file size; a larger file is treated as corrupt. */
  readonly bytesMax: number;
}

/** Thrown if a file is corrupt or has an unsupported format. The message has no subject: the caller prepends the file name. */
export class CorruptFileError extends Error {
  /** The file's format number if that format is unsupported; undefined if the file is corrupt. */
  readonly format: number | undefined;

  constructor(message: string, format?: number) {
    super(message);
    this.format = format;
  }
}

/**
 * Reads and verifies a file, and returns its content as JSON text; undefined if it doesn't exist. Throws `CorruptFileError` or a disk error.
 */
export async function readChecksummed(disk: Disk, spec: ChecksummedFile): Promise<string | undefined> {
  const text = await readText(disk, spec.path, spec.bytesMax);
  if (text === undefined) return undefined;
  const format = Number(/^\{"format":(\d+)/.exec(text)?.[1] ?? spec.format);
  const { formatMin = spec.format } = spec;
  if (format < formatMin || format > spec.format) throw new CorruptFileError(`has format ${format}`, format);
  const prefix = `{"format":${format},"crc":"`;
  const separator = `","${spec.field}":`;
  const contentStart = prefix.length + 8 + separator.length;
  const content = text.slice(contentStart, text.lastIndexOf('}'));
  if (text !== `${prefix}${checksumHex(content)}${separator}${content}}\n`) {
    throw new CorruptFileError('does not match its checksum');
  }
  return content;
}

/** Replaces the file, and resolves once the new content is durable. */
export async function writeChecksummed(
  disk: Disk,
  { path, format, field }: ChecksummedFile,
  content: string,
): Promise<void> {
  const text = `{"format":${format},"crc":"${checksumHex(content)}","${field}":${content}}\n`;
  await writeEssentialFile(disk, path, new TextEncoder().encode(text));
}

/** The text of a file in the data directory; undefined if the file doesn't exist. */
export async function readText(disk: Disk, path: string, bytesMax: number): Promise<string | undefined> {
  if (!(await disk.list('')).some(({ name }) => name === path)) return undefined;
  const file = await disk.open(path, 'read');
  try {
    const length = await file.size();
    if (length > bytesMax) throw new CorruptFileError(`is too large (${length} bytes)`);
    const bytes = new Uint8Array(length);
    return new TextDecoder().decode(bytes.subarray(0, await file.read(bytes, 0)));
  } finally {
    await file.close();
  }
}

/** The CRC-32 of a string, as eight hexadecimal digits. */
export function checksumHex(text: string): string {
  return crc32(new TextEncoder().encode(text)).toString(16).padStart(8, '0');
}
