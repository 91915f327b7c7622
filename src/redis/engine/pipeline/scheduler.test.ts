import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import {
  findWait,
  hasSameToken,
  isKeyRead,
  requestKinds,
  type Lane,
  type RequestKind,
} from './order-rules.ts';
import { Scheduler, type ScheduledRequest } from './scheduler.ts';

interface Request extends ScheduledRequest {
  readonly text: string;
  readonly index: number;
  /** Undefined if the request cannot be merged. */
  readonly records: readonly string[] | undefined;
}

const {
  read,
  plainWrite,
  blindUpdate,
  update,
  deletion,
  wakingWrite,
  script,
  unorderedWrite,
  orderedRead,
  multiKeyRead,
  exclusive,
  barrier,
  publish,
  queuing,
} = requestKinds;
const commands: Readonly<
  Record<string, { kind: RequestKind; lane?: Lane; merges?: true; isUnordered?: true }>
> = {
  GET: { kind: read, merges: true },
  /** A `GET` of an unordered key. */
  PEEK: { kind: read, merges: true, isUnordered: true },
  SET: { kind: plainWrite, lane: 'timestamps', merges: true },
  SETEX: { kind: plainWrite, merges: true },
  SET_AGREED: { kind: blindUpdate, lane: 'timestamps', merges: true },
  /** A `SET` of an unordered key. */
  CACHE: { kind: plainWrite, isUnordered: true },
  INCR: { kind: update, lane: 'key queue', merges: true },
  DEL: { kind: deletion, merges: true },
  PUSH: { kind: wakingWrite, lane: 'key queue', merges: true },
  EVAL: { kind: script, merges: true },
  LIMIT: { kind: unorderedWrite, merges: true, isUnordered: true },
  EVAL_RO: { kind: orderedRead, merges: true },
  EVAL_GROUP: { kind: exclusive, lane: 'group queue', merges: true },
  MGET: { kind: multiKeyRead },
  MSET: { kind: exclusive },
  MULTI: { kind: queuing },
  EXEC: { kind: exclusive, merges: true },
  WATCH: { kind: barrier },
  PUBLISH: { kind: publish },
};

/**
 * Drives a scheduler as a connection does. Keys that start with `hot` are contended, and scripts use `derived` without declaring it. Keys that
 * start with `sib` keep siblings, and keys that start with `far` are in another region.
 */
class Pipeline {
  readonly scheduler = new Scheduler<Request>({
    bytesMax: 17,
    recordsMax: 4,
    describe: ({ records }) => records && { records, bytes: 1 },
    isContended: (record) => record.startsWith('hot'),
    takesRound: ({ text }) => text === 'SET derived' && this.#hasRunScript,
  });
  readonly requests: readonly Request[];
  #addedCount = 0;
  #hasRunScript = false;

  constructor(pipeline: string, hasRegions = false) {
    this.requests = pipeline.split(', ').map((text, index) => {
      const [name = '', ...keys] = text.split(' ');
      const { kind, lane, merges, isUnordered } = commands[name] ?? assert.fail(name);
      const token = { high: 0, low: Number.parseInt(keys[0] ?? '0', 36) };
      const needsForwarding = text.includes(' far');
      const allowsMerges = !hasRegions && !text.includes(' sib');
      const initial = {
        stage: 'unscheduled',
        blocker: undefined,
        mergeLengthMax: 128,
        mergeCount: 0,
        wavesLeft: 3,
      } as const;
      return {
        text,
        index,
        kind,
        lane,
        isUnordered,
        token,
        needsForwarding,
        allowsMerges,
        isUsedByScript: text === 'GET derived',
        records: allowsMerges ? merges && keys : undefined,
        ...initial,
      };
    });
  }

  /** Returns what starts now, each as a list of one request or of the members of a merge. */
  advance(arrivalsMax = Infinity): Request[][] {
    const { scheduler } = this;
    const started: Request[][] = [];
    for (const request of this.requests.slice(this.#addedCount, this.#addedCount + arrivalsMax)) {
      if (!scheduler.canAdd(request)) break;
      this.#addedCount++;
      if (scheduler.add(request)) started.push([request]);
    }
    if (scheduler.mayHaveReady)
      started.push(
        ...scheduler.takeReady().map((start) => ('members' in start ? [...start.members] : [start])),
      );
    return started;
  }

  finish(...indexes: number[]): void {
    this.#hasRunScript ||= indexes.some((index) => this.requests[index]?.kind === script);
    for (const request of this.requests) if (indexes.includes(request.index)) this.scheduler.finish(request);
  }

  refuse(members: readonly Request[]): void {
    this.scheduler.onMergeRefused({ members, laterReadCount: 0, guardedReads: [] });
  }

  /** Runs the pipeline in rounds, which `|` separates. Everything that has started finishes at the end of its round. */
  run(merges?: 'refused'): string {
    const rounds: string[] = [];
    for (let started = this.advance(); started.length > 0; started = this.advance()) {
      rounds.push(format(started));
      for (const members of started) {
        if (members.length > 1 && merges === 'refused') this.refuse(members);
        else this.finish(...members.map(({ index }) => index));
      }
    }
    return rounds.join(' | ');
  }
}

function format(started: readonly Request[][]): string {
  return started.map((members) => members.map(({ text }) => text).join(' + ')).join(', ');
}

/** Each row has the rounds. It starts with the pipeline, unless that is in the same order. */
type Table = Readonly<Record<string, string | readonly [pipeline: string, rounds: string]>>;

const fullOrder: Table = {
  'reads run concurrently, and so do small SETs': 'GET a, GET b, SET c, SETEX d',
  'a read waits for the earlier writes of any key': 'SET a | GET b, EVAL_RO c',
  'updates and deletes wait, and merge': 'INCR a | INCR b + DEL c + SET_AGREED d',
  'plain writes between updates join their merge, and those at its end do not':
    'SET a | INCR b + SET c + INCR d | SET e, SET f',
  'a SET behind an unfinished update of its key is ordered like an update': 'DEL a | SET a | SET b',
  'so is a SET of a key that an earlier script has updated': 'EVAL a | SET derived | SET b',
  'unordered keys neither wait nor hold up others': 'INCR a, CACHE b, PEEK c, INCR a | GET d',
  'commands on one key keep their order': 'GET a, GET a | SET a | SETEX a | GET a',
  'commands in one lane share a round':
    'SET a, SET a | PUSH a, INCR a, PUSH a | MGET a b | EVAL_GROUP g, EVAL_GROUP g',
  'a write does not wait for a read of another key': ['SET a, GET b, SET c', 'SET a, SET c | GET b'],
  'a script waits for reads, since it may write their keys': 'GET a | EVAL b',
  'nothing runs beside a multi-key write': 'GET a | MSET b c | GET d',
  'a command waits for an earlier transaction': 'MULTI, EXEC a | DEL lock, CACHE b',
  'a multi-key read follows earlier writes and holds later ones':
    'INCR lock | MGET a b, MGET c d, GET e | SET f',
  'an unordered script waits only for its key, but other scripts wait for it':
    'SET a, LIMIT b, SET c, LIMIT d | EVAL lock',
  'unordered scripts on one key merge': 'LIMIT a | LIMIT a + LIMIT a',
  'a barrier runs alone': 'GET a | WATCH k | GET k, MULTI',
  'a message follows all earlier commands, and later ones wait only until it is sent':
    'SET a | PUBLISH, PUBLISH, SET b',
  'no write passes a waiting message': 'INCR doc | PUBLISH, DEL lock + SET a + INCR doc',
  'no multi-key read or script passes a waiting message': 'GET a | PUBLISH, MGET b c, EVAL_RO d',
  'no merge passes a waiting message, or waits for its delivery':
    'SET x | PUSH a + PUSH b | PUBLISH, PUSH c + PUSH d',
  'scripts, transactions and waking writes merge with the updates behind them':
    'EVAL a | EVAL b + EXEC c d + PUSH e + DEL e',
  'transactions are queued while earlier ones run': [
    'MULTI, EXEC a, MULTI, EXEC b, MULTI, EXEC c',
    'MULTI, EXEC a, MULTI, MULTI | EXEC b + EXEC c',
  ],
  'a merge reaches past reads, which run after it': [
    'SET x, INCR a, GET a, GET y, EVAL_RO z, INCR b, EVAL c',
    'SET x | INCR a + GET a + INCR b + EVAL c | GET y, EVAL_RO z',
  ],
  'a read joins a merge that later writes its key': 'SET x | INCR a + GET b + SET b',
  'a read joins a merge in which a script uses its key': 'SET x | EVAL a + GET derived + EVAL b',
  'plain writes merge only for the sake of several reads':
    'GET a | SET a + GET b + SET b + GET c + SET c | MGET x y | SET d | GET e | SET e',
  'plain writes merge if several of them repeat their keys':
    'SETEX a | SETEX a + SETEX b + SETEX b + SET c + SETEX c | SET d',
  'a merge ends at a transaction behind a read of another key': 'SET x | INCR a | GET b | EXEC c d',
  'a merge ends at an unordered write of a key whose read runs after it': [
    'SET x, INCR a, INCR b, GET c, CACHE c, INCR d',
    'SET x | INCR a + INCR b | GET c, INCR d | CACHE c',
  ],
  'a merge waits for the non-members before its last member': [
    'EVAL a, EVAL b, CACHE x, CACHE x, EVAL c',
    'EVAL a, CACHE x | CACHE x | EVAL b + EVAL c',
  ],
  'a merge ends at an unordered write after a transaction': 'SET x | EXEC a + EXEC b | CACHE y | EXEC c',
  'a merge ends at a write that cannot merge': 'SET x | PUSH a + PUSH b | MSET c d | PUSH e + PUSH f',
  'a merge ends before a contended record, and never skips it':
    'SET x | PUSH a + PUSH b | PUSH hot | EVAL lock + PUSH c',
  'a few writes of contended records run singly, and none is released':
    'SET x | INCR hot1 | DEL a | INCR hot2 | DEL b | INCR hot3 | DEL lock',
  'a merge of many such writes competes for their records': `SET x | INCR hot1${' + INCR hot2 + INCR hot1'.repeat(8)}`,
  'a merge within one contended record is allowed': 'EVAL hot | EVAL hot + EXEC hot | EVAL a',
  'the records of a first member with several records end no merge':
    'SET x | EXEC a hot + PUSH hot + EXEC hot b',
  'a contended record that only a later member declares still ends the merge':
    'SET x | EXEC a b + EXEC b c | EXEC c hot',
  'a merge has a limit on records': 'SET x | EXEC a b + EXEC c d | EXEC e',
  'a merge has a limit on size, and a lane waits for it': `SET x | PUSH a${' + INCR b'.repeat(16)} | INCR b`,
  'keys with siblings keep the weaker order': 'INCR a, GET sib1 | SET sib2, GET b',
};

/** Nothing merges. */
const weakerOrder: Table = {
  'reads, and writes of one kind, run concurrently': 'GET a, SET b, SET c, GET d | INCR e, INCR f',
  'a delete follows every earlier write': 'DEL a | DEL b | SET c',
  'a SET that takes a round runs beside no other kind of write': 'SET a | SET_AGREED b, SET_AGREED c',
  'a simple write does not wait for another region': 'INCR far1, SET a',
  'writes are released after three waves':
    'INCR hot | SET a | INCR hot | SET b | INCR hot, SET c, INCR hot, SET d',
  'a write that waits for its key holds up later writes, but no read': [
    'GET a, SET a, SET b, GET c',
    'GET a, GET c | SET a, SET b',
  ],
  'a command does not enter its lane ahead of a waiting one': 'INCR a | GET a | INCR a',
  'a script follows all earlier writes': 'INCR a | EVAL lock | EVAL_RO b',
  'a waking write follows earlier writes, but not reads of other keys': 'GET a, PUSH b, CACHE c | PUSH d',
  'reads of one key pass a waiting message, but not a write of their key': [
    'SET a, PUBLISH, GET x, GET a, SET b, PUBLISH, GET b, GET y',
    'SET a, GET x, GET y | PUBLISH, GET a, SET b | PUBLISH, GET b',
  ],
  'forwarded requests are pipelined': 'SET a | PUSH far1, EXEC far2, WATCH far3, DEL far1 | GET b',
};

for (const table of [fullOrder, weakerOrder]) {
  const hasRegions = table === weakerOrder;
  for (const [title, row] of Object.entries(table)) {
    const [pipeline, rounds] = typeof row === 'string' ? [row.replaceAll(/ [|+] /g, ', '), row] : row;
    test(hasRegions ? `with regions, ${title}` : title, () =>
      assert.equal(new Pipeline(pipeline, hasRegions).run(), rounds),
    );
  }
}

test('a long merge that is refused twice runs in shorter merges', () => {
  const pipeline = new Pipeline(`SET x${', DEL a, DEL b'.repeat(8)}`);
  pipeline.advance();
  pipeline.finish(0);
  for (let count = 0; count < 2; count++) {
    const members = pipeline.advance().flat();
    assert.equal(members.length, 16);
    pipeline.refuse(members);
  }
  assert.equal(pipeline.run(), Array.from({ length: 8 }, () => 'DEL a + DEL b').join(' | '));
});

test('the members of a refused merge run singly, in order', () => {
  assert.equal(
    new Pipeline('SET x, PUSH a, PUSH b, INCR c, EVAL d').run('refused'),
    'SET x | PUSH a + PUSH b + INCR c + EVAL d | PUSH a | PUSH b | INCR c | EVAL d',
  );
});

test('requests that keep arriving do not postpone a planned merge', () => {
  const pipeline = new Pipeline('EVAL a, EVAL b, CACHE x, EVAL c, CACHE y, EVAL d');
  pipeline.advance(4);
  pipeline.finish(0);
  assert.equal(format([...pipeline.advance(0), ...pipeline.advance()]), 'CACHE y');
  pipeline.finish(2);
  assert.equal(format(pipeline.advance()), 'EVAL b + EVAL c');
});

test('a merge does not wait for a read that is waiting for the reply of a member', () => {
  const pipeline = new Pipeline('EVAL a, EVAL b, EVAL c, PEEK large, EVAL d');
  pipeline.advance();
  pipeline.finish(0);
  assert.equal(format(pipeline.advance()), '');
  pipeline.scheduler.onWaitForEarlier(pipeline.requests[3] ?? assert.fail());
  assert.equal(format(pipeline.advance()), 'EVAL b + EVAL c');
});

test('in any interleaving, every request finishes once, and none starts before what it depends on [slow]', async () => {
  const names = [
    ...Object.keys(commands).filter((name) => name !== 'MULTI'),
    'PUSH',
    'EVAL',
    'EVAL',
    'GET',
    'GET',
    'INCR',
    'SET',
  ];
  const request = fc.tuple(fc.constantFrom(...names), fc.constantFrom('a', 'b', 'c', 'd', 'sib', 'hot'));
  const choices = fc.iterator(fc.noBias(fc.nat()), { minLength: Infinity });
  const property = fc.property(
    fc.array(request, { minLength: 1, maxLength: 30, size: 'max' }),
    choices,
    (args, random) => {
      const below = (count: number): number => Number(random.next().value) % count;
      const pipeline = new Pipeline(args.map((words) => words.join(' ')).join(', '));
      const unfinished = new Set(pipeline.requests);
      const awaitingMemory = new Set<Request>();
      const running: Request[][] = [];
      for (let step = 0; unfinished.size > 0; step++) {
        assert.ok(step < 5_000, 'the pipeline hangs');
        for (const members of pipeline.advance(below(8))) {
          for (const member of members) {
            assert.ok(unfinished.has(member) && !running.flat().includes(member));
            for (const earlier of [...unfinished].filter(({ index }) => index < member.index)) {
              if (members.includes(earlier)) continue;
              // Such a read is guarded.
              if (
                members.length > 1 &&
                member.kind === script &&
                isKeyRead(earlier) &&
                !hasSameToken(earlier, member)
              )
                continue;
              const wait = findWait(earlier, member);
              const runsSingly = running.some((others) => others.length === 1 && others[0] === earlier);
              assert.ok(wait === 'none' || (wait === 'start' && runsSingly && members.length === 1));
            }
          }
          if (members[0]?.kind === publish) unfinished.delete(members[0]);
          else running.push(members);
        }
        const members = running[below(running.length)] ?? [];
        const [first] = members;
        if (first === undefined || (awaitingMemory.has(first) && [...unfinished][0] !== first)) continue;
        if (below(5) === 0) {
          awaitingMemory.add(first);
          pipeline.scheduler.onWaitForEarlier(first);
          continue;
        }
        running.splice(running.indexOf(members), 1);
        if (members.length > 1 && below(3) === 0) pipeline.refuse(members);
        else for (const member of members) if (unfinished.delete(member)) pipeline.scheduler.finish(member);
      }
    },
  );
  await fc.assert(property, { numRuns: 1_000 });
});
