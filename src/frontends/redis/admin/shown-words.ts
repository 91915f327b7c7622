/** Formats a command for operators: passwords are redacted, and long arguments are truncated. */

export interface ShownCall {
  readonly command: { readonly remarks: readonly string[] };
  readonly words: readonly Buffer[];
}

const redacted = Buffer.from('(redacted)');

export function shownWordsOf(
  { command, words }: ShownCall,
  { wordsMax, bytesMax }: { readonly wordsMax: number; readonly bytesMax: number },
): readonly Buffer[] {
  const isSecretive = command.remarks.includes('secret');
  const shown = words.length > wordsMax ? words.slice(0, wordsMax - 1) : words;
  const rest = words.length - shown.length;
  return [
    ...shown.map((word, index) => (isSecretive && index > 0 ? redacted : cut(word, bytesMax))),
    ...(rest > 0 ? [Buffer.from(`... (${rest} more arguments)`)] : []),
  ];
}

/** Formats a command for users other than the sender. The command name and the keys are shown, and all other arguments are redacted. */
export function publicWordsOf(
  words: readonly Buffer[],
  keys: readonly Buffer[],
  limits: Parameters<typeof shownWordsOf>[1],
): readonly Buffer[] {
  const rest = words.length > keys.length + 1 ? [redacted] : [];
  return shownWordsOf({ command: { remarks: [] }, words: [...words.slice(0, 1), ...keys, ...rest] }, limits);
}

/** Truncates and copies an argument. The original is a view into a larger request buffer, which would otherwise stay in memory. */
function cut(word: Buffer, bytesMax: number): Buffer {
  if (word.length <= bytesMax) return Buffer.from(word);
  return Buffer.concat([
    word.subarray(0, bytesMax),
    Buffer.from(`... (${word.length - bytesMax} more bytes)`),
  ]);
}
