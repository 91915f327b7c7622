/** Prompts for a password on the terminal, without echoing it. */

import { createInterface } from 'node:readline';
import { Writable } from 'node:stream';

import { CommandFailure } from './command-failure.ts';

/** Resolves to the line that the user types. Rejects with `CommandFailure` on Ctrl+C or Ctrl+D. */
export async function promptSecret(question: string): Promise<string> {
  process.stderr.write(question);
  // Readline echoes input to its output stream, so give it a stream that discards everything.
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
