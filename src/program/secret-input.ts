/** Asks for a password at the terminal, without showing it. */

import { createInterface } from 'node:readline';
import { Writable } from 'node:stream';

import { CommandFailure } from './command-failure.ts';

/** Resolves to the line that the user types. Rejects with `CommandFailure` at Ctrl+C and Ctrl+D. */
export async function askSecretly(question: string): Promise<string> {
  process.stderr.write(question);
  // Readline echoes the input to its output stream, so that stream discards everything.
  const output = new Writable({ write: (_chunk, _encoding, done) => done() });
  const lines = createInterface({ input: process.stdin, output, terminal: true });
  try {
    return await new Promise((resolve, reject) => {
      lines.once('line', resolve);
      lines.once('close', () => reject(new CommandFailure('Interrupted.')));
    });
  } finally {
    lines.close();
    process.stderr.write('\n');
  }
}
