/**
 * Output of commands: results go to standard output and remarks to standard error, so that
 * `mini-dynamo get photo > photo.png` writes only the photo.
 */

/** Whether the screen ends with a progress line, which the next line replaces. */
let isPassing = false;

/** Writes a line of the result. */
export function say(line: string): void {
  endPassing();
  process.stdout.write(`${line}\n`);
}

/** Writes a line about the result, such as a warning. */
export function remark(line: string): void {
  endPassing();
  process.stderr.write(`${line}\n`);
}

/** Writes a progress line. In a terminal it replaces the previous one. */
export function remarkInPassing(line: string): void {
  if (!process.stderr.isTTY) return remark(line);
  process.stderr.write(`\r\u001b[K${line.slice(0, process.stderr.columns - 1)}`);
  isPassing = true;
}

function endPassing(): void {
  if (isPassing) process.stderr.write('\r\u001b[K');
  isPassing = false;
}

/** Writes bytes unchanged. Resolves once they are written or have failed. */
export function writeBytes(bytes: Uint8Array): Promise<void> {
  return new Promise((resolve) => void process.stdout.write(bytes, () => resolve()));
}

let hasReader = true;

/** False once the reader of the results has gone, such as `head`. Commands that run indefinitely should then exit. */
export function isRead(): boolean {
  return hasReader;
}

/**
 * Keeps this process alive when writing to its output fails: a node must still serve, and a command must finish its
 * work. `onFault` is called when results are lost, such as on a full disk, but not when their reader has
 * gone.
 */
export function outliveOutput(onFault: (error: Error) => void): void {
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code === 'EPIPE') hasReader = false;
    else onFault(error);
  });
  process.stderr.on('error', () => undefined);
}

/** Aligns the cells of rows in columns; the first row is the heading. Columns named in `numbers` are right-aligned. */
export function formatTable(
  rows: readonly (readonly string[])[],
  { numbers = [] }: { readonly numbers?: readonly string[] } = {},
): string {
  const heading = rows[0] ?? [];
  const widths: number[] = [];
  for (const row of rows) {
    row.forEach((cell, column) => (widths[column] = Math.max(widths[column] ?? 0, cell.length)));
  }
  return rows
    .map((row) =>
      row
        .map((cell, column) => {
          const width = widths[column] ?? 0;
          return numbers.includes(heading[column] ?? '') ? cell.padStart(width) : cell.padEnd(width);
        })
        .join('  ')
        .trimEnd(),
    )
    .join('\n');
}

/** Formats a size like `1.5 MiB`; exact below one kibibyte. */
export function formatBytes(bytes: number): string {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  let value = bytes;
  let unit = 0;
  while (value >= 1024 && unit < units.length - 1) {
    value /= 1024;
    unit += 1;
  }
  return `${unit === 0 ? value : value.toFixed(1)} ${units[unit] ?? ''}`;
}
