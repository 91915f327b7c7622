const binaryUnits = [
  { name: 'MiB', bytes: 1 << 20 },
  { name: 'KiB', bytes: 1 << 10 },
];

const unitPrefixes = ['', 'k', 'm', 'g', 't'];

/** Describes the format that `parseSize` accepts, for use in error messages. */
export const sizeFormatHint = 'a size such as "2 GB", "500 MB" or "64 GiB"';

/** Parses a size such as `2 GB` (2 × 10^9 bytes), `1.5GiB` or `800000000`, ignoring case. Returns undefined for invalid input. */
export function parseSize(text: string): number | undefined {
  const [, number = '', unitPrefix = '', binaryMark] =
    /^(\d{1,15}(?:\.\d{1,6})?)\s*([kmgt]?)(i?)b?$/i.exec(text.trim()) ?? [];
  if (number === '' || (binaryMark !== '' && unitPrefix === '')) return undefined;
  const bytes =
    Number(number) * (binaryMark === '' ? 1_000 : 1_024) ** unitPrefixes.indexOf(unitPrefix.toLowerCase());
  return Number.isSafeInteger(Math.round(bytes)) ? Math.round(bytes) : undefined;
}

/** Formats a size to three significant digits: `1.93 GB`. */
export function formatRoundedSize(bytes: number): string {
  const power = Math.min(unitPrefixes.length - 1, Math.floor(Math.log10(Math.max(1, bytes)) / 3));
  const unit = power === 0 ? 'bytes' : `${power === 1 ? 'k' : (unitPrefixes[power] ?? '').toUpperCase()}B`;
  return `${Number((bytes / 1_000 ** power).toPrecision(3))} ${unit}`;
}

/** Formats a size exactly, in the largest unit that divides it: `8 MiB`, `2001 bytes`. */
export function formatExactSize(bytes: number): string {
  const unit = binaryUnits.find((candidate) => bytes > 0 && bytes % candidate.bytes === 0);
  return unit === undefined ? `${bytes} bytes` : `${bytes / unit.bytes} ${unit.name}`;
}
