import assert from 'node:assert/strict';
import { test } from 'node:test';
import { replicaLimits } from '../base/replica-limits.ts';
import { compareTokens, isInRange, type Token, type TokenRange } from '../../core/ring/token.ts';
import type { ListedVersion, VersionPage } from '../../storage/store.ts';
import { listLocalVersions, listLocalVersionsByToken } from './anti-entropy-session.ts';

const versionAt = (low: number, counter = 0): ListedVersion => ({
  token: { high: 1, low },
  wallMs: 5,
  counter,
  checksum: low,
  tombstone: false,
  expires: false,
  hasSiblings: false,
});

/** Tokens 0, 2, 4 … of the upper half 1, with two versions under every tenth of them. */
const held = Array.from({ length: 6_000 }, (_, index) => versionAt(2 * index)).flatMap((version, index) =>
  index % 10 === 0 ? [version, versionAt(version.token.low, 1)] : [version],
);

/** A store that records the most versions that it lists in one tick. */
class Shelf {
  listedInTurn = 0;
  asksInTurn = 0;
  listedMost = 0;
  asksMost = 0;

  listVersions({ first, last }: TokenRange, limit: number): Promise<VersionPage> {
    const all = held.filter(({ token }) => isInRange(token, { first, last }));
    const next = all[limit]?.token;
    const versions = next === undefined ? all : all.filter(({ token }) => compareTokens(token, next) < 0);
    this.listedMost = Math.max(this.listedMost, (this.listedInTurn += versions.length));
    this.asksMost = Math.max(this.asksMost, ++this.asksInTurn);
    return Promise.resolve({ versions, next });
  }

  readonly giveWay = (): Promise<void> => {
    this.listedInTurn = this.asksInTurn = 0;
    return Promise.resolve();
  };
}

const range = (first: number, last: number): TokenRange => ({
  first: { high: 1, low: first },
  last: { high: 1, low: last },
});

test('all versions of some ranges are listed in slices, yielding to the event loop', async () => {
  const shelf = new Shelf();
  const ranges = [range(0, 4_999), range(5_001, 9_000), range(9_100, 11_999)];
  const versions = await listLocalVersions(shelf, ranges, shelf.giveWay);
  assert.deepEqual(
    versions,
    held.filter(({ token }) => ranges.some((each) => isInRange(token, each))),
  );
  assert.ok(
    shelf.listedMost <= replicaLimits.merkleVersionsPerTick,
    `${shelf.listedMost} versions in a turn`,
  );
});

test('each token is looked up once, in slices, yielding to the event loop [slow]', async () => {
  const shelf = new Shelf();
  const tokens = held
    .slice(0, 2_000)
    .map(({ token }): Token => ({ high: 1, low: token.low + (token.low % 3) }));
  const versions = await listLocalVersionsByToken(shelf, tokens, shelf.giveWay);
  const wanted = new Set(tokens.map(({ low }) => low));
  assert.deepEqual(
    versions,
    held.filter(({ token }) => wanted.has(token.low)),
  );
  assert.ok(shelf.asksMost <= replicaLimits.merkleLookupsPerTick, `${shelf.asksMost} look-ups in a turn`);
});
