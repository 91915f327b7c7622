/** How a command names a key: as UTF-8, or with `--base64` in the form that `keys` prints for a binary key. */

import { Option } from 'commander';

import { keyPath, requestNode } from '../../program/api-client/node-client.ts';
import { CommandFailure, UsageFailure } from '../../program/command-failure.ts';
import { formatListedKey, parseListedKey } from '../../tools/listed-key.ts';
import { chooseTarget, type ClientOptions } from './client-command.ts';

export interface KeyOptions {
  readonly base64?: boolean;
}

const probeTimeoutMs = 10_000;

export function base64Option(): Option {
  return new Option('--base64', 'the key is base64, such as base64:/w== in the output of keys');
}

/**
 * Returns the key that an argument names. Without `--base64` that is the text itself. Throws `CommandFailure` if that key is missing, and
 * the key that `keys` prints as this text exists.
 */
export async function resolveKey(text: string, options: ClientOptions & KeyOptions): Promise<Buffer> {
  if (options.base64 === true) return decodeKey(text);
  const [literal, decoded] = [Buffer.from(text), parseListedKey(text)];
  if (decoded.equals(literal)) return literal;
  const address = await chooseTarget(options);
  // A probe that fails proves nothing: `why` and `repair` must work without a quorum, and a user may lack access to the decoded key.
  const hasStatus = async (key: Buffer, statuses: readonly number[]): Promise<boolean> => {
    const reply = await requestNode(address, {
      method: 'HEAD',
      path: keyPath(key),
      timeoutMs: options.timeout ?? probeTimeoutMs,
    });
    return 'status' in reply && statuses.includes(reply.status);
  };
  if (!(await hasStatus(decoded, [200, 300])) || !(await hasStatus(literal, [404]))) return literal;
  throw new CommandFailure(
    `No key has the literal name ${text}, but the key that it encodes exists. Nothing was done.\n` +
      `Add --base64 to name that key. For the literal name, give ${formatListedKey(literal)} with --base64.`,
  );
}

/** Accepts the prefix `base64:`, line breaks and missing padding. */
function decodeKey(text: string): Buffer {
  const encoded = text.replaceAll(/\s/g, '').replace(/^base64:/, '');
  const key = Buffer.from(encoded, 'base64');
  const canonical = key.toString('base64');
  if (key.length > 0 && [canonical, canonical.replaceAll('=', '')].includes(encoded)) return key;
  throw new UsageFailure(
    `With --base64, the key must be base64 in the standard alphabet, but it is ${JSON.stringify(text)}.`,
  );
}
