/**
 * The watch RPC, a long poll. A node sends it to a replica while clients wait for a key to change. The replica replies with its
 * version's fingerprint (timestamp and checksum) as soon as that differs from `known`. Like pub/sub RPCs, it is valid in every
 * configuration epoch.
 */

import { Fingerprints, fingerprintWords } from '../core/record/fingerprint.ts';
import type { Token } from '../core/ring/token.ts';
import { formsOf, timeoutMs, token } from './message-form.ts';

export interface WatchRequest {
  readonly kind: 'watch';
  /** After this time without a change, the replica replies with the known version. */
  readonly timeoutMs: number;
  readonly token: Token;
  /** The fingerprint of one version. */
  readonly known: Fingerprints;
}

export const watchRequests = formsOf<WatchRequest>({
  watch: [
    34,
    {
      timeoutMs,
      token,
      known: {
        bytes: 4 * fingerprintWords,
        write: (writer, { words }) => writer.words(words),
        read: (reader) => new Fingerprints(reader.words(fingerprintWords)),
      },
    },
  ],
});
