import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import * as fc from 'fast-check';
import type { NodeId } from '../core/config.ts';
import { crc32 } from '../core/bytes/crc32.ts';
import { StoreError } from '../core/errors.ts';
import { fingerprintWords, Fingerprints, tokenWords } from '../core/record/fingerprint.ts';
import { keyBytes, keyView, keyToString, type TokenKey } from '../core/record/key-bytes.ts';
import { encodeRun } from '../../test/support/core/encode-run.ts';
import { limits } from '../core/limits.ts';
import { encodeRecord, StoredRecord } from '../core/record/record.ts';
import { compareTokens, murmurHash } from '../core/ring/token.ts';
import { murmur3 } from '../core/ring/partitioner.ts';
import { arrivalPaths } from './key-trace-messages.ts';
import { decodeMessage, encodeReply, encodeRequest } from './message-codec.ts';
import type { MessageHeader } from './message-frame.ts';
import { leaseResults, type Reply, type Request } from './messages.ts';
import { largeReplyTail, largeTail } from './request-codec.ts';

const uint32 = fc.integer({ min: 0, max: 0xffff_ffff });
const headers: fc.Arbitrary<MessageHeader> = fc.record({
  epoch: uint32,
  incarnation: uint32,
  sequence: uint32,
  sentTick: fc.integer({ min: 0, max: 0xffff }),
  clock: fc.record({ wallMs: fc.integer({ min: 0, max: 2 ** 48 - 1 }), counter: fc.nat(0xffff) }),
});
const dots = fc.record({
  wallMs: fc.integer({ min: 0, max: 2 ** 48 - 1 }),
  counter: fc.nat(0xffff),
  actor: fc.constantFrom('n1.abc123', 'x'),
});
const keys = fc.uint8Array({ minLength: 1, maxLength: 40 });
const keyPlaces = keys.map((key): TokenKey => ({ ...keyBytes(key), token: murmurHash(key) }));
const records = fc
  .record({ key: keys, dot: dots, value: fc.uint8Array(), tombstone: fc.boolean() })
  .map((fields) => encodeRecord(fields, crc32, murmur3));
const timeouts = fc.nat(60_000);
const apple = encodeRecord(
  { key: new Uint8Array([1]), dot: { wallMs: 1, counter: 0, actor: 'n1.abc123' } },
  crc32,
  murmur3,
);

const tokens = fc.record({ high: uint32, low: uint32 });
const sums = fc.record({ high: uint32, low: uint32, count: uint32 });
const wallTimes = fc.integer({ min: 0, max: 2 ** 48 - 2 });
const upTos = fc.option(wallTimes, { nil: undefined });
const partitions = fc.array(fc.nat(0xffff), { maxLength: 300 });
const ascendingTokens = fc
  .uniqueArray(tokens, { maxLength: 40, comparator: (left, right) => compareTokens(left, right) === 0 })
  .map((drawn) => drawn.toSorted(compareTokens));
/** Disjoint and ascending ranges. Each takes two of the drawn tokens. */
const ranges = ascendingTokens.map((drawn) =>
  Array.from({ length: drawn.length >>> 1 }, (_, index) => ({
    first: drawn[2 * index] ?? { high: 0, low: 0 },
    last: drawn[2 * index + 1] ?? { high: 0, low: 0 },
  })),
);

const antiEntropyRequests: fc.Arbitrary<Request> = fc.oneof(
  fc.record({
    kind: fc.constant('partition-sums' as const),
    timeoutMs: timeouts,
    upToMs: upTos,
    partitions: fc.array(fc.record({ partition: uint32, floorMs: wallTimes }), { maxLength: 300 }),
  }),
  fc.record({ kind: fc.constant('range-sums' as const), timeoutMs: timeouts, upToMs: upTos, ranges }),
  fc.record({ kind: fc.constant('list-versions' as const), timeoutMs: timeouts, ranges }),
  fc.record({
    kind: fc.constant('fetch-range' as const),
    timeoutMs: timeouts,
    range: fc.record({ first: fc.constant({ high: 0, low: 1 }), last: fc.constant({ high: 9, low: 0 }) }),
  }),
  fc.record({
    kind: fc.constantFrom('fetch-tokens' as const, 'fetch-keys' as const),
    timeoutMs: timeouts,
    tokens: ascendingTokens,
  }),
  fc.record({
    kind: fc.constant('list-filtered' as const),
    timeoutMs: timeouts,
    filter: fc.record({
      prefixes: fc.array(fc.uint8Array()),
      expiringFromMs: fc.option(fc.nat(), { nil: undefined }),
      hasTags: fc.boolean(),
      tokens: ascendingTokens,
    }),
    ranges,
  }),
  fc.record({ kind: fc.constant('list-branches' as const), timeoutMs: timeouts, atMs: wallTimes }),
  fc.record({
    kind: fc.constant('count-keys' as const),
    timeoutMs: timeouts,
    query: fc.record({
      scope: fc.record({ prefixes: fc.array(fc.uint8Array()), excludedPrefixes: fc.array(fc.uint8Array()) }),
      groupTokens: ascendingTokens,
      atMs: wallTimes,
    }),
    ranges,
  }),
  fc.record({ kind: fc.constant('testify' as const), timeoutMs: timeouts, tokens: ascendingTokens }),
  fc.record({
    kind: fc.constant('compare-now' as const),
    timeoutMs: timeouts,
    sessionId: uint32,
    partitions,
  }),
  fc.record({ kind: fc.constant('trace-key' as const), timeoutMs: timeouts, key: keys }),
);

const nodeIds = fc.constantFrom('n1' as NodeId, 'node-2' as NodeId);
const versions = {
  fingerprint: fc.record({ dot: dots, tombstone: fc.boolean(), expiresAtMs: wallTimes, checksum: uint32 }),
  valueBytes: uint32,
  arrival: fc.option(
    fc.record({ path: fc.constantFrom(...arrivalPaths), from: nodeIds, atWallMs: wallTimes }),
    { nil: undefined },
  ),
};
const copies = fc.record({ ...versions, siblings: fc.array(fc.record(versions), { maxLength: 3 }) });

const antiEntropyReplies: fc.Arbitrary<Reply> = fc.oneof(
  fc.record({
    kind: fc.constant('key-trace' as const),
    isAuthoritative: fc.boolean(),
    failure: fc.constantFrom(undefined, 'RECORD_CORRUPT' as const),
    copy: fc.option(copies, { nil: undefined }),
    hints: fc.array(fc.record({ target: nodeIds, copy: copies }), { maxLength: 3 }),
  }),
  fc.record({
    kind: fc.constant('partition-sums' as const),
    states: fc.array(
      fc.record({
        authority: fc.constantFrom('yes' as const, 'fresh' as const, 'no' as const),
        floorMs: wallTimes,
        hash: sums,
      }),
      { maxLength: 300 },
    ),
  }),
  fc.record({ kind: fc.constant('range-sums' as const), hashes: fc.array(sums, { maxLength: 256 }) }),
  fc.record({
    kind: fc.constant('versions' as const),
    versions: fc.array(
      fc.record({ token: tokens, wallMs: wallTimes, counter: fc.nat(0xffff), checksum: uint32 }),
      { maxLength: 300 },
    ),
    next: fc.option(tokens, { nil: undefined }),
  }),
  fc.record({
    kind: fc.constant('records' as const),
    records: fc.array(records, { maxLength: 20 }),
    next: fc.option(tokens, { nil: undefined }),
  }),
  fc.record({
    kind: fc.constant('keys' as const),
    keys: fc.array(
      fc.record({
        key: keys,
        token: tokens,
        fingerprint: fc.record({
          dot: dots,
          tombstone: fc.boolean(),
          expiresAtMs: wallTimes,
          checksum: uint32,
        }),
      }),
    ),
    records: fc.array(records, { maxLength: 20 }),
    next: fc.option(tokens, { nil: undefined }),
  }),
  fc.record({
    kind: fc.constant('branches' as const),
    isComplete: fc.boolean(),
    branches: fc.array(fc.record({ name: fc.uint8Array({ maxLength: 255 }), keys: uint32 })),
  }),
  fc.record({
    kind: fc.constant('key-counts' as const),
    counts: fc.array(
      fc.record({
        isAuthoritative: fc.boolean(),
        isComplete: fc.boolean(),
        live: sums,
        decidedCount: uint32,
        undecidedTokens: fc.array(tokens),
      }),
    ),
  }),
  fc.record({
    kind: fc.constant('testimonies' as const),
    testimonies: fc.array(
      fc.record({
        isAuthoritative: fc.boolean(),
        newest: fc.record({ wallMs: wallTimes, counter: fc.nat(0xffff) }),
        hash: sums,
      }),
      { maxLength: 300 },
    ),
  }),
  fc.record({
    kind: fc.constant('compare-progress' as const),
    state: fc.constantFrom('running' as const, 'done' as const, 'failed' as const),
    compared: uint32,
    fetched: uint32,
  }),
);

const names = keys.map((key) => keyToString(keyBytes(key)));
const channelRequests: fc.Arbitrary<Request> = fc.oneof(
  fc.record({
    kind: fc.constant('publish' as const),
    stream: uint32,
    number: uint32,
    message: fc
      .tuple(
        fc.record({ channel: fc.uint8Array(), content: fc.uint8Array() }),
        fc.constantFrom({ isSharded: false }, { isSharded: true }, { isSharded: false, isInternal: true }),
      )
      .map(([message, audience]) => ({ ...message, ...audience })),
  }),
  fc.record({
    kind: fc.constant('subscriptions' as const),
    timeoutMs: timeouts,
    of: fc.constantFrom('channels' as const, 'patterns' as const, 'shards' as const),
    names: fc.option(fc.array(names), { nil: undefined }),
    matching: fc.option(names, { nil: undefined }),
  }),
);

const hexDigit = fc.constantFrom(...'0123456789abcdef'.split(''));

const requests: fc.Arbitrary<Request> = fc.oneof(
  wallTimes.map((logEntries): Request => ({ kind: 'ping', logEntries })),
  fc
    .tuple(wallTimes, sums)
    .map(([logEntries, sharedHash]): Request => ({ kind: 'ping', logEntries, sharedHash })),
  fc.record(
    {
      kind: fc.constant('ping' as const),
      logEntries: wallTimes,
      sharedHash: sums,
      suspects: fc.subarray(['n1', 'n22'] as NodeId[]),
    },
    { requiredKeys: ['kind', 'logEntries', 'suspects'] },
  ),
  antiEntropyRequests,
  channelRequests,
  fc.record({
    kind: fc.constant('watch' as const),
    timeoutMs: timeouts,
    token: tokens,
    known: fc
      .array(fc.integer(), { minLength: fingerprintWords, maxLength: fingerprintWords })
      .map((words) => new Fingerprints(words)),
  }),
  fc.record({ kind: fc.constant('floor-report' as const), timeoutMs: timeouts }),
  fc.record({
    kind: fc.constant('take-lease' as const),
    timeoutMs: timeouts,
    id: fc.nat(),
    mayWait: fc.boolean(),
    extraMs: timeouts,
    keyHashes: fc.array(fc.nat(2 ** 32 - 1)),
  }),
  fc.record({ kind: fc.constant('end-lease' as const), id: fc.nat() }),
  fc.record({ kind: fc.constant('ask-grant' as const), timeoutMs: timeouts }),
  fc.record({ kind: fc.constant('commit' as const), timeoutMs: timeouts, entry: records }),
  fc.record({ kind: fc.constant('inquire' as const), timeoutMs: timeouts, prepares: fc.array(records) }),
  fc.record({
    kind: fc.constant('raise-floors' as const),
    timeoutMs: timeouts,
    floors: fc.array(fc.record({ partition: uint32, floorMs: wallTimes }), { maxLength: 50 }),
  }),
  fc.record({
    kind: fc.constant('put' as const),
    hintFor: fc.constantFrom(undefined, 'n2' as NodeId),
    path: fc.constantFrom('write' as const, 'read' as const, 'handoff' as const),
    ageMsMax: fc.option(fc.integer({ min: 1, max: 60_000 }), { nil: undefined }),
    run: fc.array(records, { maxLength: limits.keysPerMessageMax }).map(encodeRun),
  }),
  fc.record({
    kind: fc.constant('get' as const),
    timeoutMs: timeouts,
    keys: fc.array(keyPlaces, { maxLength: limits.keysPerMessageMax }),
  }),
  fc.record({
    kind: fc.constant('get-fingerprints' as const),
    timeoutMs: timeouts,
    tokens: signedWords(tokenWords),
  }),
  fc.record({
    kind: fc.constant('get-mixed' as const),
    timeoutMs: timeouts,
    tokens: signedWords(tokenWords),
    keys: fc.array(keyPlaces, { maxLength: limits.keysPerMessageMax }),
  }),
);

const refusals = fc.record({
  code: fc.constantFrom('DISK_FULL' as const, 'CLOCK_SKEW' as const),
  message: fc.string({ maxLength: 100 }),
});
const stored = fc
  .array(fc.option(refusals, { nil: undefined }), { maxLength: limits.keysPerMessageMax })
  .map((outcomes): Reply => ({
    kind: 'stored',
    count: outcomes.length,
    refusals: outcomes.flatMap((refusal, index) => (refusal === undefined ? [] : [{ index, ...refusal }])),
  }));
const got = fc
  .array(fc.record({ record: fc.option(records, { nil: undefined }), isSure: fc.boolean() }), {
    maxLength: limits.keysPerMessageMax,
  })
  .map((answers): Reply => ({
    kind: 'got',
    records: answers.map(({ record }) => record),
    nonAuthoritativeIndexes: new Set(answers.flatMap(({ isSure }, index) => (isSure ? [] : [index]))),
  }));
/** Lists of items of `wordsEach` words, which may be any signed numbers. */
function signedWords(wordsEach: number): fc.Arbitrary<number[]> {
  const words = fc.array(fc.integer(), { maxLength: limits.keysPerMessageMax });
  return words.map((all) => all.slice(0, all.length - (all.length % wordsEach)));
}

const statuses = fc
  .record({
    wallMs: wallTimes,
    isAuthoritative: fc.boolean(),
    isWritable: fc.boolean(),
    epoch: uint32,
    partitionsToFetch: uint32,
    recordsToHandOff: uint32,
  })
  .chain((condition) =>
    fc.constantFrom(
      condition,
      ...['isNew', 'isMovingHomes', 'isRegionUnreachable', 'hasSlowDisk'].map((flag) => ({
        ...condition,
        [flag]: true,
      })),
      ...[0, 4_000, Infinity].map((ms) => ({ ...condition, regionLag: { ms, partitions: 7 } })),
      { ...condition, confirmedMs: 2 ** 47 },
      ...[undefined, 'a' as NodeId, 'n1-2' as NodeId].flatMap((master, index) => {
        const masterView = {
          term: 2 ** 40 * index,
          master,
          seesMaster: index === 0,
          isHealthy: index === 1,
          isQueried: index === 2,
        };
        return [
          { ...condition, masterView },
          { ...condition, masterView: { ...masterView, isForced: true, sentinelPort: 65_535 } },
          { ...condition, masterView: { ...masterView, reachesHome: true } },
          ...(['idle', 'slow', 'hung'] as const).map((disk) => ({
            ...condition,
            masterView: { ...masterView, disk },
          })),
          {
            ...condition,
            masterView: {
              ...masterView,
              sentinelPort: 26_379,
              lag: {
                ...(master !== undefined && { laggingNode: master }),
                isBusy: index === 0,
                hasResponsiveQuorum: index === 1,
                isLimping: index === 2,
                ...(index === 1 && { isThrottled: true }),
              },
            },
          },
          { ...condition, masterView, confirmedMs: 1, regionLag: { ms: 5, partitions: 7 } },
        ];
      }),
      { ...condition, confirmedMs: 1, regionLag: { ms: 5, partitions: 7 } },
    ),
  );

const replies: fc.Arbitrary<Reply> = fc.oneof(
  stored,
  got,
  fc.record({ kind: fc.constant('lease' as const), result: fc.constantFrom(...leaseResults) }),
  fc.record({ kind: fc.constant('grant' as const), isGranted: fc.boolean() }),
  fc.record({
    kind: fc.constant('traces' as const),
    isFenced: fc.boolean(),
    hasPromised: fc.boolean(),
    mayLackTraces: fc.boolean(),
    traces: fc.array(fc.record({ wallMs: wallTimes, counter: fc.nat(0xffff) })),
  }),
  signedWords(fingerprintWords).map((words): Reply => ({
    kind: 'fingerprints',
    fingerprints: new Fingerprints(words),
  })),
  fc
    .tuple(got, signedWords(fingerprintWords))
    .map(([held, words]): Reply =>
      held.kind === 'got' ? { ...held, kind: 'got-mixed', fingerprints: new Fingerprints(words) } : held,
    ),
  sums.map((sharedHash): Reply => ({ kind: 'pong', sharedHash })),
  statuses.map((status): Reply => ({ kind: 'pong', status })),
  fc.tuple(sums, statuses).map(([sharedHash, status]): Reply => ({ kind: 'pong', sharedHash, status })),
  antiEntropyReplies,
  fc.record({
    kind: fc.constant('floor-report' as const),
    closedTimestampMs: wallTimes,
    oldestHint: fc.option(fc.record({ target: fc.constant('n2' as NodeId), wallMs: wallTimes }), {
      nil: undefined,
    }),
    foreignPartitions: fc.array(uint32, { maxLength: 20 }),
  }),
  fc.record({ kind: fc.constant('floors-raised' as const), dropped: uint32 }),
  fc.constant<Reply>({ kind: 'pong' }),
  fc.record({ kind: fc.constant('published' as const), deliveries: uint32 }),
  fc.record({
    kind: fc.constant('subscriptions' as const),
    counts: fc.array(fc.tuple(names, uint32)),
  }),
  fc.record({
    kind: fc.constant('refused' as const),
    code: fc.constantFrom('DISK_FULL' as const, 'CLOCK_SKEW' as const),
    message: fc.string({ maxLength: 100 }),
  }),
);

const traceparents = fc
  .tuple(
    ...[2, 32, 16, 2].map((length) => fc.string({ unit: hexDigit, minLength: length, maxLength: length })),
  )
  .map((parts) => parts.join('-'));

const header = { epoch: 1, incarnation: 1, sequence: 1, sentTick: 0, clock: { wallMs: 1, counter: 0 } };

/** A comparable text, with records as bytes, so that views and copies compare equal. */
function shape(value: unknown): string {
  return JSON.stringify(value, (_, field: unknown) => {
    if (field instanceof Uint8Array) return [...field];
    if (field instanceof StoredRecord) return [...field.bytes];
    if (typeof field !== 'object' || field === null || Array.isArray(field)) return field;
    if (field instanceof Set) return [...(field as Set<number>)];
    if ('keyStart' in field && 'token' in field)
      return { key: [...keyView(field as TokenKey)], token: field.token };
    // Equal contents may be at different places in their messages.
    if ('source' in field && 'records' in field) return { ...field, source: [], start: 0, end: 0 };
    return Object.fromEntries(Object.entries(field).sort(([left], [right]) => (left < right ? -1 : 1)));
  });
}

test('every request round-trips', async () => {
  await fc.assert(
    fc.property(headers, requests, (header, request) => {
      const message = decodeMessage(encodeRequest(header, request), murmur3);
      assert.equal(shape(message), shape({ type: 'request', header, request }));
    }),
  );
});

/** Messages of the release of 2026-12-21, commit faf497c: the content, with the field names of this code, and the frame. */
const released = new URL('../../test/fixtures/protocol-8/messages.json', import.meta.url);

test('messages have the bytes that released nodes send and understand', () => {
  const samples = JSON.parse(readFileSync(released, 'utf8')) as { message: unknown; frame: string }[];
  assert.equal(samples.length, 28);
  for (const { message, frame } of samples) {
    const read = decodeMessage(Buffer.from(frame, 'hex'), murmur3);
    assert.deepEqual(JSON.parse(shape(read)), message);
    const { header } = read;
    const bytes =
      read.type === 'request' ? encodeRequest(header, read.request) : encodeReply(header, read.reply);
    assert.equal(Buffer.from(bytes).toString('hex'), frame);
  }
});

test('a request keeps the span that it belongs to', async () => {
  await fc.assert(
    fc.property(headers, requests, traceparents, (header, request, traceparent) => {
      const message = decodeMessage(encodeRequest(header, { ...request, traceparent }), murmur3);
      assert.equal(shape(message), shape({ type: 'request', header, request, traceparent }));
    }),
  );
});

test('every reply round-trips', async () => {
  await fc.assert(
    fc.property(headers, replies, (header, reply) => {
      const message = decodeMessage(encodeReply(header, reply), murmur3);
      assert.equal(shape(message), shape({ type: 'reply', header, reply }));
    }),
  );
});

test('a truncated or random frame is decoded or refused, and never crashes the decoder', async () => {
  const check = (bytes: Uint8Array): void => {
    try {
      decodeMessage(bytes, murmur3);
    } catch (error) {
      assert.ok(error instanceof StoreError, String(error));
    }
  };
  await fc.assert(
    fc.property(headers, requests, fc.nat(), (header, request, cut) => {
      const bytes = encodeRequest(header, request);
      check(bytes.subarray(0, cut % bytes.length));
    }),
  );
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 200 }), fc.integer({ min: 1, max: 160 }), (noise, kind) => {
      noise[0] = 1;
      noise[1] = kind;
      check(noise);
    }),
    { numRuns: 1_000 },
  );
});

test('a digest whose actor is not printable is refused: it would end up in a header', () => {
  const bytes = encodeReply(header, {
    kind: 'key-trace',
    isAuthoritative: true,
    failure: undefined,
    copy: {
      fingerprint: {
        dot: { wallMs: 1, counter: 0, actor: 'a\r\nb' },
        tombstone: false,
        expiresAtMs: 0,
        checksum: 0,
      },
      valueBytes: 0,
      arrival: undefined,
      siblings: [],
    },
    hints: [],
  });
  assert.throws(() => decodeMessage(bytes, murmur3), { code: 'FRAME_INVALID' });
});

test('lists that exceed their limit are refused before they are decoded', () => {
  const range = (index: number) => ({ first: { high: index, low: 0 }, last: { high: index, low: 9 } });
  const many = <Item>(count: number, item: (index: number) => Item): Item[] =>
    Array.from({ length: count }, (_, index) => item(index));
  const frames = (excess: number): Uint8Array[] => {
    const ranges = many(limits.merkleRangesPerRequest + excess, range);
    const tokens = many(limits.merkleTokensPerRequest + excess, (index) => range(index).first);
    const versions = many(limits.merkleVersionsPerReply + excess, (index) => ({
      token: range(index).first,
      wallMs: 1,
      counter: 0,
      checksum: 0,
    }));
    const hash = { high: 0, low: 0, count: 0 };
    return [
      encodeRequest(header, { kind: 'range-sums', timeoutMs: 1, upToMs: undefined, ranges }),
      encodeRequest(header, { kind: 'list-versions', timeoutMs: 1, ranges }),
      encodeRequest(header, { kind: 'fetch-tokens', timeoutMs: 1, tokens }),
      encodeRequest(header, { kind: 'testify', timeoutMs: 1, tokens }),
      encodeRequest(header, {
        kind: 'put',
        hintFor: undefined,
        path: 'handoff',
        ageMsMax: undefined,
        run: encodeRun(many(limits.hintReplayBatchMax + excess, () => apple)),
      }),
      encodeRequest(header, {
        kind: 'get',
        timeoutMs: 1,
        keys: many(limits.keysPerMessageMax + excess, () => apple),
      }),
      encodeRequest(header, {
        kind: 'get-fingerprints',
        timeoutMs: 1,
        tokens: many(tokenWords * (limits.keysPerMessageMax + excess), () => 7),
      }),
      encodeReply(header, {
        kind: 'got',
        records: many(limits.keysPerMessageMax + excess, () => undefined),
        nonAuthoritativeIndexes: new Set(),
      }),
      encodeReply(header, {
        kind: 'fingerprints',
        fingerprints: new Fingerprints(many(fingerprintWords * (limits.keysPerMessageMax + excess), () => 7)),
      }),
      encodeReply(header, { kind: 'versions', versions, next: undefined }),
      encodeReply(header, { kind: 'range-sums', hashes: ranges.map(() => hash) }),
      encodeReply(header, {
        kind: 'testimonies',
        testimonies: tokens.map(() => ({ isAuthoritative: true, newest: { wallMs: 1, counter: 0 }, hash })),
      }),
    ];
  };
  for (const frame of frames(0)) decodeMessage(frame, murmur3);
  for (const frame of frames(1))
    assert.throws(() => decodeMessage(frame, murmur3), { code: 'FRAME_INVALID' });
});

test('a refusal of a record that was not in the request is refused', () => {
  const refusal = { index: 1, code: 'DISK_FULL', message: '' } as const;
  const frame = encodeReply(header, { kind: 'stored', count: 1, refusals: [refusal] });
  assert.throws(() => decodeMessage(frame, murmur3), { code: 'FRAME_INVALID' });
});

test('ranges and tokens that do not ascend are refused: they would be counted twice', () => {
  const [one, two, three] = [1, 2, 3].map((high) => ({ high, low: 0 }));
  assert.ok(one !== undefined && two !== undefined && three !== undefined);
  const lists = [
    [{ first: two, last: one }],
    [
      { first: one, last: two },
      { first: two, last: three },
    ],
    [
      { first: three, last: three },
      { first: one, last: one },
    ],
  ];
  for (const ranges of lists) {
    const frame = encodeRequest(header, { kind: 'list-versions', timeoutMs: 1, ranges });
    assert.throws(() => decodeMessage(frame, murmur3), { code: 'FRAME_INVALID' });
  }
  const frame = encodeRequest(header, { kind: 'fetch-tokens', timeoutMs: 1, tokens: [one, one] });
  assert.throws(() => decodeMessage(frame, murmur3), { code: 'FRAME_INVALID' });
});

test('a large record is sent without a copy: frame and tail together are the message', () => {
  const header = { epoch: 1, incarnation: 2, sequence: 3, sentTick: 4, clock: { wallMs: 5, counter: 6 } };
  const dot = { wallMs: 1, counter: 0, actor: 'n1.abc123' };
  const recordOf = (valueBytes: number): StoredRecord =>
    encodeRecord({ key: Uint8Array.of(1), dot, value: new Uint8Array(valueBytes).fill(7) }, crc32, murmur3);
  const long = recordOf(limits.peerFragmentBytes);
  const short = recordOf(limits.peerFragmentBytes - 200);
  const putOf = (record: StoredRecord): Request => ({
    kind: 'put',
    path: 'write',
    ageMsMax: 9,
    hintFor: undefined,
    run: encodeRun([record]),
  });
  const replyOf = (record: StoredRecord): Reply => ({
    kind: 'got',
    records: [record],
    nonAuthoritativeIndexes: new Set(),
  });
  for (const record of [short, long]) {
    const [put, got] = [putOf(record), replyOf(record)];
    for (const [frame, tail] of [
      [encodeRequest(header, put), largeTail(put)],
      [encodeReply(header, got), largeReplyTail(got)],
    ] as const) {
      assert.equal(tail !== undefined, record === long);
      const whole = Buffer.concat(tail === undefined ? [frame] : [frame, tail]);
      const decoded = decodeMessage(new Uint8Array(whole), murmur3);
      const read = decoded.type === 'request' ? decoded.request : decoded.reply;
      assert.ok(read.kind === 'put' || read.kind === 'got');
      const [arrived] = read.kind === 'put' ? read.run.records : read.records;
      assert.ok(arrived !== undefined && Buffer.compare(arrived.bytes, record.bytes) === 0);
    }
  }
  assert.equal(largeReplyTail({ kind: 'pong' }), undefined);
});
