/**
 * Direct access to this node's local store (`/internal/*`). It never contacts another node, so an operator, a demo or a test sees exactly
 * what each replica holds. A local put is validated in the same way as a put from a peer.
 */

import { isMember, type NodeConfig, type NodeId } from '../../core/config.ts';
import type { Checksum } from '../../core/bytes/crc32.ts';
import { StoreError } from '../../core/errors.ts';
import { encodeRecord, type StoredRecord } from '../../core/record/record.ts';
import type { ScanCursor, Store } from '../../storage/store.ts';
import type { InspectionRecord, LocalInspection } from './operator-api.ts';
import type { KeyEntry } from '../requests/api/request-outcomes.ts';
import type { Replica } from '../replica/replica.ts';

export class NodeInspection implements LocalInspection {
  readonly #epochState: () => { readonly config: NodeConfig; readonly replica: Replica };
  readonly #store: Store;
  readonly #checksum: Checksum;

  constructor(options: {
    /** A function, because the membership and the placement can change. */
    readonly epochState: () => { readonly config: NodeConfig; readonly replica: Replica };
    readonly store: Store;
    readonly checksum: Checksum;
  }) {
    this.#epochState = options.epochState;
    this.#store = options.store;
    this.#checksum = options.checksum;
  }

  async get(key: Uint8Array): Promise<StoredRecord | undefined> {
    return await this.#store.get(key, this.#store.partitioner.tokenOf(key));
  }

  async put(fields: InspectionRecord, hintFor?: string): Promise<{ readonly changed: boolean }> {
    const { config, replica } = this.#epochState();
    // The writer must be a member, because the store keeps every writer id in its actor table for ever.
    const writer = requireMember(config, fields.writerId, 'writer_id');
    const target = hintFor === undefined ? undefined : requireMember(config, hintFor, 'hint_for');
    const record = encodeRecord(
      {
        key: fields.key,
        value: fields.deleted ? new Uint8Array(0) : fields.value,
        dot: { wallMs: fields.wallMs, counter: fields.counter, actor: writer },
        tombstone: fields.deleted,
        contentType: fields.contentType ?? '',
        expiresAtMs: fields.expiresAtMs ?? 0,
      },
      this.#checksum,
      this.#store.partitioner,
    );
    replica.check(record, target);
    if (target !== undefined) {
      await this.#store.putHint(target, record);
      return { changed: true };
    }
    const { changed } = await this.#store.merge(record);
    if (changed) replica.recordArrival(record, replica.arrivals.encodeOrigin('inspection', config.id));
    return { changed };
  }

  async keys(options: {
    readonly after?: ScanCursor | undefined;
    readonly limit: number;
  }): Promise<{ readonly entries: readonly KeyEntry[]; readonly next: ScanCursor | undefined }> {
    const page = await this.#store.scan(options);
    return { entries: page.entries.map(({ key, fingerprint }) => ({ key, fingerprint })), next: page.next };
  }
}

function requireMember(config: NodeConfig, id: string, field: string): NodeId {
  if (isMember(config, id)) return id;
  const members = config.members.map((member) => member.id).join(', ');
  throw new StoreError('UNKNOWN_NODE', `${field} "${id}" is not a member of this cluster (${members})`);
}
