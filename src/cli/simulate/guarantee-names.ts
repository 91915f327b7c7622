/** The names under which `simulate` prints violated guarantees. JSON and the simulation API keep the ids, which programs may compare. */

/** A checker that has a file to itself is named after that file. An id that is missing here is plain enough. */
const plainNames = new Map([
  ['caches-come-to-rest', 'caches-converge'],
  ['causally-later-wins', 'causal-order'],
  ['changes-come-to-rest', 'updates-converge'],
  ['changes-form-one-line', 'updates-are-linearizable'],
  ['clocks-never-run-back', 'monotonic-clocks'],
  ['connections-keep-their-order', 'connection-order'],
  ['copies-are-exactly-n', 'replica-count'],
  ['deletes-stay', 'no-resurrection'],
  ['everything-is-served', 'liveness'],
  ['failovers-come-to-rest', 'failovers-converge'],
  ['followers-never-go-back', 'follower-monotonic-reads'],
  ['locks-exclude', 'mutual-exclusion'],
  ['losses-stay-within-the-level', 'durability-bounds'],
  ['nothing-piles-up', 'resource-bounds'],
  ['reads-never-go-back', 'monotonic-reads'],
  ['restarts-are-let-in', 'restarts-are-admitted'],
  ['settings-come-to-rest', 'settings-converge'],
  ['siblings-come-to-rest', 'siblings-converge'],
  ['stamps-follow-time', 'timestamps-follow-time'],
  ['taken-homes-get-no-halves', 'failover-keeps-transactions-atomic'],
  ['taken-homes-lose-nothing', 'failover-keeps-applied-updates'],
  ['tombstones-go', 'tombstones-are-purged'],
  ['what-has-gone-stays-away', 'evicted-keys-stay-evicted'],
  ['who-has-gone-writes-nothing', 'no-writes-after-disconnect'],
]);

/** The name to print for the `guarantee` of a violation. */
export function formatGuarantee(id: string): string {
  return plainNames.get(id) ?? id;
}
