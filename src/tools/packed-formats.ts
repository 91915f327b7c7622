/** Recognises the archives and compressed files that `import` cannot read, by their magic numbers. */

import { CommandFailure } from '../program/command-failure.ts';

/** A tar file has its magic number at offset 257. */
export const packedHeadBytes = 265;

/* oxlint-disable no-control-regex -- magic numbers */
const formats: readonly (readonly [pattern: RegExp, description: string, remedy: string])[] = [
  [/^\x28\xB5\x2F\xFD/, 'compressed with zstd', 'Unpack it with "zstd -d"'],
  [/^\xFD7zXZ\0/, 'compressed with xz', 'Unpack it with "xz -d"'],
  [/^BZh[1-9]/, 'compressed with bzip2', 'Unpack it with "bzip2 -d"'],
  [/^\x04\x22\x4D\x18/, 'compressed with LZ4', 'Unpack it with "lz4 -d"'],
  [/^PK\x03\x04/, 'a zip archive', 'Unpack it with "unzip"'],
  [/^7z\xBC\xAF\x27\x1C/, 'a 7z archive', 'Unpack it with "7z x"'],
  [/^[^]{257}ustar(?:\x0000| {2}\0)/, 'a tar archive', 'Unpack it with "tar -xf"'],
  [/^VCS/, 'a Valkey snapshot with whole-file compression', 'Save it again with "rdbcompression yes"'],
];
/* oxlint-enable no-control-regex */

/** Throws `CommandFailure` if an input that begins with these bytes is packed. */
export function refusePackedInput(head: Buffer): void {
  const text = head.toString('latin1');
  const [, description, remedy] = formats.find(([pattern]) => pattern.test(text)) ?? [];
  if (description !== undefined)
    throw new CommandFailure(
      `The input is ${description}, which import cannot read. ${remedy}, and import the result.`,
    );
}
