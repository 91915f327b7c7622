/**
 * Guarantee: the requests of a connection take effect in the order that the pipeline rules state, as seen by any client. A request takes
 * effect at most once, and never if it was refused.
 *
 * The checker looks for one order of all requests that agrees with the rules, with real time, with each key's order of writes, and with
 * what each read returned. A cycle among these constraints proves that there is none (Kingsbury and Alvaro, "Elle", 2020). The rules are
 * stated here a second time, on purpose without any code of the scheduler. Reads must be linearizable, so R must be a majority, and hints
 * must not count towards W.
 */

import {
  absent,
  describeRequest,
  type KeyAccess,
  type PipelinedRequest,
  type PipelineHistory,
  type WriteOrder,
} from '../clients/pipelines/pipeline-history.ts';
import { PrecedenceGraph } from './precedence-graph.ts';
import { groupByKey, type Violation } from './violation.ts';

/** What takes effect at one instant: a request, or one key of an `MGET`. */
interface Effect {
  readonly request: PipelinedRequest;
  readonly accesses: readonly KeyAccess[];
}

interface EffectAccess extends KeyAccess {
  readonly effect: Effect;
  readonly request: PipelinedRequest;
}

/** A number is an instant, in microseconds. */
type Graph = PrecedenceGraph<Effect | number>;

const guarantee = 'connections-keep-their-order';

export function checkConnectionOrder({
  requests,
  writeOrders,
  unorderedPrefixes,
  maySwapSmallSets,
  isSloppy,
}: PipelineHistory): Violation[] {
  const effects = requests
    .filter(({ outcome }) => outcome !== 'refused')
    .flatMap((request) => relaxOrder(isSloppy ? relaxPlainCommand(request) : request, unorderedPrefixes))
    .flatMap(splitIntoEffects);
  const accessesByKey = groupByKey(
    effects.flatMap((effect) =>
      effect.accesses.map((access) => ({ ...access, effect, request: effect.request })),
    ),
  );
  const graph: Graph = new PrecedenceGraph();
  const violations = [...new Set([...accessesByKey.keys(), ...writeOrders.keys()])].flatMap((key) => {
    const errors = addKeyConstraints(graph, accessesByKey.get(key) ?? [], writeOrders.get(key));
    return errors.map((error) => ({ guarantee, key, message: `${key}: ${error}` }));
  });
  if (violations.length > 0) return violations;
  addRealTime(graph, effects);
  addPipelineRules(graph, effects, maySwapSmallSets);
  const lines = graph
    .findCycle()
    .flatMap(({ before, reason }) =>
      typeof before === 'number' ? [] : [`${describeRequest(before.request)} ${reason}`],
    );
  if (lines.length === 0) return [];
  return [
    {
      guarantee,
      key: undefined,
      message: ['no order explains these requests:', ...lines, 'the first of them'].join('\n  '),
    },
  ];
}

/** The pipeline rules: whether `later` must not take effect before `earlier`, which its connection sent first. */
function mustFollow(earlier: PipelinedRequest, later: PipelinedRequest): boolean {
  const isUnordered = earlier.kind === 'unordered' || later.kind === 'unordered';
  const listKnown = ({ accesses }: PipelinedRequest): readonly KeyAccess[] =>
    isUnordered ? accesses.filter(({ isUndeclared }) => isUndeclared !== true) : accesses;
  if (listKnown(earlier).some((first) => listKnown(later).some((second) => isConflict(first, second))))
    return true;
  if (earlier.kind === 'publish') return false;
  if (earlier.kind === 'barrier' || later.kind === 'barrier' || later.kind === 'publish') return true;
  if (spansKeys(earlier) || spansKeys(later)) return isWrite(earlier) || isWrite(later);
  const waitsForUnordered = ['one-key script', 'function', 'waking write'].includes(later.kind);
  return isWrite(earlier) && (!isUnordered || waitsForUnordered);
}

function relaxPlainCommand(request: PipelinedRequest): PipelinedRequest {
  return request.kind === 'command' || request.kind === 'small set'
    ? { ...request, kind: 'unordered' }
    : request;
}

/** The rules of `redisUnordered`: returns the single-key commands as which a request on unordered keys counts, or else the request. */
function relaxOrder(request: PipelinedRequest, prefixes: readonly string[]): PipelinedRequest[] {
  const { kind, accesses } = request;
  const isUnordered = ({ key }: KeyAccess): boolean =>
    prefixes.some((prefix) => key.replace(/^@db\d+\//, '').startsWith(prefix));
  const [first, ...others] = accesses;
  if (first === undefined || !isUnordered(first)) return [request];
  if (kind === 'multi-key command' && !isWrite(request) && others.every(isUnordered))
    return accesses.map((access) => ({ ...request, kind: 'unordered', accesses: [access] }));
  if (
    kind === 'waking write' ||
    kind === 'command' ||
    kind === 'small set' ||
    (kind === 'transaction' && others.every(({ key }) => key === first.key))
  )
    return [{ ...request, kind: 'unordered' }];
  if (kind !== 'one-key script') return [request];
  // A script's first access is to its declared key. Its messages lose their order too.
  const undeclared = others.map((access) => ({ ...access, isUndeclared: true }));
  return [{ ...request, kind: 'unordered', accesses: [first, ...undeclared] }];
}

function isConflict(first: KeyAccess, second: KeyAccess): boolean {
  return first.key === second.key && (first.kind !== 'read' || second.kind !== 'read');
}

function spansKeys({ kind }: PipelinedRequest): boolean {
  return kind === 'transaction' || kind === 'multi-key script' || kind === 'multi-key command';
}

function isWrite({ accesses }: PipelinedRequest): boolean {
  return accesses.some(({ kind }) => kind !== 'read');
}

/** Nothing has to follow a request with an unknown outcome, since it may still take effect later. */
function isAcknowledged({ request }: Pick<Effect, 'request'>): boolean {
  return request.outcome === 'acknowledged';
}

function splitIntoEffects(request: PipelinedRequest): Effect[] {
  const { kind, accesses } = request;
  return kind === 'multi-key command' && !isWrite(request)
    ? accesses.map((access) => ({ request, accesses: [access] }))
    : [{ request, accesses }];
}

function addPipelineRules(graph: Graph, effects: readonly Effect[], maySwapSmallSets: boolean): void {
  for (const ofConnection of Map.groupBy(effects, ({ request }) => request.connection).values()) {
    for (const earlier of ofConnection.filter(isAcknowledged)) {
      const { id, endMicros } = earlier.request;
      for (const later of ofConnection) {
        const isPipelined = later.request.id > id && later.request.startMicros < endMicros;
        if (!isPipelined) continue;
        const areSmallSets = earlier.request.kind === 'small set' && later.request.kind === 'small set';
        if (maySwapSmallSets && areSmallSets && earlier.accesses[0]?.key !== later.accesses[0]?.key) continue;
        if (mustFollow(earlier.request, later.request)) graph.add(earlier, 'was pipelined before', later);
      }
    }
  }
}

/** Ties each request to a chain of instants, which takes far fewer edges than one for each pair of requests. */
function addRealTime(graph: Graph, effects: readonly Effect[]): void {
  const instants = new Set(effects.flatMap(({ request }) => [request.startMicros, request.endMicros]));
  const chain = [...instants].sort((left, right) => left - right);
  for (const [index, instant] of chain.entries()) graph.add(instant, 'is before', chain[index + 1]);
  for (const effect of effects) {
    graph.add(effect.request.startMicros, 'is the start of', effect);
    if (isAcknowledged(effect))
      graph.add(effect, 'had finished before the start of', effect.request.endMicros);
  }
}

/** Adds what the accesses to one key prove. Returns the errors that need no search for a cycle. */
function addKeyConstraints(
  graph: Graph,
  accesses: readonly EffectAccess[],
  order: WriteOrder | undefined,
): string[] {
  const writes = accesses.filter(({ kind }) => kind !== 'read');
  const errors = order === undefined ? [] : checkAppliedOnce(writes, order);
  const findWrite = (id: number): EffectAccess | undefined => writes.find(({ request }) => request.id === id);
  const versions = order?.ids.flatMap((id) => findWrite(id) ?? []) ?? writes.filter(isAcknowledged);
  const unordered = order?.isComplete === true ? [] : writes.filter((write) => !versions.includes(write));
  for (const [index, { effect, key }] of versions.entries())
    graph.add(effect, `wrote ${key} before`, versions[index + 1]?.effect);
  for (const read of accesses) {
    const { key, observedId, effect, request } = read;
    if (observedId === undefined) continue;
    const isSource = (write: EffectAccess): boolean =>
      observedId === absent ? write.kind === 'delete' : write.request.id === observedId;
    if (unordered.some(isSource)) {
      graph.add(findWrite(observedId)?.effect, `wrote the ${key} that was read by`, effect);
      continue;
    }
    const sources = findPossibleVersions(read, versions).filter((index) => {
      const version = versions[index];
      return version === undefined ? observedId === absent : isSource(version);
    });
    if (sources.length === 0) {
      const value = observedId === absent ? 'no value' : `the value of #${observedId}`;
      errors.push(
        `${describeRequest(request)} read ${value}, which was not current at any time during the read`,
      );
    }
    // Deletes cannot be told apart, so only what holds for all possible sources is added.
    graph.add(versions[Math.min(...sources)]?.effect, `wrote the ${key} that was read by`, effect);
    graph.add(effect, `read ${key} before it was written by`, versions[Math.max(...sources) + 1]?.effect);
  }
  return errors;
}

/** The indexes of the versions that real time and the reader's own writes allow it to see. -1 is the state before the first write. */
function findPossibleVersions(read: EffectAccess, versions: readonly EffectAccess[]): number[] {
  const first = versions.findLastIndex((version) => precedes(version, read));
  const last = versions.findLastIndex((version) => !precedes(read, version));
  return Array.from({ length: last - first + 1 }, (_, offset) => first + offset);
}

function precedes({ request: earlier }: EffectAccess, { request: later }: EffectAccess): boolean {
  if (earlier.outcome !== 'acknowledged') return false;
  if (earlier.endMicros <= later.startMicros) return true;
  return earlier.connection === later.connection && earlier.id < later.id && mustFollow(earlier, later);
}

function checkAppliedOnce(writes: readonly EffectAccess[], { ids, isComplete }: WriteOrder): string[] {
  const errors: string[] = [];
  for (const [index, id] of ids.entries()) {
    const write = writes.find(({ request }) => request.id === id);
    if (write === undefined)
      errors.push(`#${id} took effect, although it was refused or is no write to this key`);
    else if (ids.indexOf(id) !== index) errors.push(`${describeRequest(write.request)} took effect twice`);
    else if (write.length !== undefined && write.length !== index + 1)
      errors.push(
        `${describeRequest(write.request)} is entry ${index + 1}, but its reply was ${write.length}`,
      );
  }
  const lost = isComplete
    ? writes.filter((write) => isAcknowledged(write) && !ids.includes(write.request.id))
    : [];
  return [...errors, ...lost.map(({ request }) => `${describeRequest(request)} is lost`)];
}
