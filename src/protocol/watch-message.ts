/**
 * The watch RPC, a long poll. A node sends it to a replica while clients wait for a key to change. The replica replies with the fingerprint
 * of its version as soon as the fingerprint differs from `known`. Like the pub/sub RPCs, a watch is independent of
 * the placement epoch.
 */

import { Fingerprints, fingerprintWords } from '../core/record/fingerprint.ts';
import type { Token } from '../core/ring/token.ts';
import { defineCodecs, timeoutMs, token } from './codec-table.ts';

export interface WatchRequest {
  readonly kind: 'watch';
  /** If the key does not change within this time, the replica replies with the unchanged fingerprint. */
  readonly timeoutMs: number;
  readonly token: Token;
  /** The fingerprint of the version that the requester already knows. */
  readonly known: Fingerprints;
}

export const watchRequestCodecs = defineCodecs<WatchRequest>({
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
