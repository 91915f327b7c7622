/**
 * The compatibility level of a cluster: which messages its nodes may send, and which formats they may store.
 *
 * During a rolling upgrade, nodes run two releases side by side. So a new message or storage format must not be used until every member can
 * read it. The level is stored in the cluster record, so all members enable the features of a new level in the same epoch:
 *
 *   if (record.level >= featureLevels.jointLeases) …
 *
 * Such a gate lives for one release. The next release raises `baseLevel`, and deletes the gate. That is safe because a level never changes
 * the meaning of stored data.
 *
 * Use the level for anything that is stored, or that all members must understand. Trailing fields that older nodes ignore need none. There
 * are three other ways to learn what a peer supports:
 *
 * - A flag or a trailing field in the heartbeat reply, such as `MasterView.lag`, suits a feature that two nodes can use without the others.
 *   Only bit 8 of the first byte of flags is free, and 0.12.0 always sets it.
 * - The protocol version (`protocolRangeAt`) governs the messages of the handshake itself.
 * - The name of a forwarded service, such as `updatesService`, governs the format of its requests. A peer declines a name that it does not know.
 */

/** The lowest level that any release has stored. */
export const firstLevel = 1;

/** The level of the last release, and the lowest at which this one runs. A stored record with a lower level is read as having this one. */
export const baseLevel = 7;

/** The latest level that this release supports. */
export const latestLevel = 8;

/** The minimum compatibility level for each feature that the last release does not support. */
export const featureLevels = {
  /** One request asks a keeper for the leases on several records. */
  jointLeases: 8,
  /** A node asks other nodes how many keys their partitions hold. */
  keyCounts: 8,
  /** A delete of a missing key stores the field `modified`, and `WATCH` of a missing key observes its hash tag. */
  modifiedTimes: 8,
  /** A transaction on three nodes commits without intents, and versions keep the field `lastDirectCommit`. */
  directCommits: 8,
  /** Stores keep a history. An earlier release would compact without raising its start. */
  history: 8,
} as const;
