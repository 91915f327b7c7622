/** Formats a command for operators: passwords are redacted, and long arguments are truncated. */

export interface ShownCall {
  readonly command: { readonly remarks: readonly string[] };
  readonly args: readonly Buffer[];
}

const redacted = Buffer.from('(redacted)');

export function shownWordsOf(
  { command, args }: ShownCall,
  { argsMax, bytesMax }: { readonly argsMax: number; readonly bytesMax: number },
): readonly Buffer[] {
  const isSecretive = command.remarks.includes('secret');
  const shown = args.length > argsMax ? args.slice(0, argsMax - 1) : args;
  const rest = args.length - shown.length;
  return [
    ...shown.map((arg, index) => (isSecretive && index > 0 ? redacted : cut(arg, bytesMax))),
    ...(rest > 0 ? [Buffer.from(`... (${rest} more arguments)`)] : []),
  ];
}

/** Formats a command for users other than the sender. The command name and the keys are shown, and all other arguments are redacted. */
export function publicWordsOf(
  args: readonly Buffer[],
  keys: readonly Buffer[],
  limits: Parameters<typeof shownWordsOf>[1],
): readonly Buffer[] {
  const rest = args.length > keys.length + 1 ? [redacted] : [];
  return shownWordsOf({ command: { remarks: [] }, args: [...args.slice(0, 1), ...keys, ...rest] }, limits);
}

/** Truncates and copies an argument. The original is a view into a larger request buffer, which would otherwise stay in memory. */
function cut(arg: Buffer, bytesMax: number): Buffer {
  if (arg.length <= bytesMax) return Buffer.from(arg);
  return Buffer.concat([arg.subarray(0, bytesMax), Buffer.from(`... (${arg.length - bytesMax} more bytes)`)]);
}
