/**
 * The JSON form of the cluster record, as stored on disk, sent to other nodes and shown to operators. The
 * owners of a partition are written as space-separated indexes into the member list.
 *
 *   {"version":7,"founding":2771390862,"members":[{"id":"n1",…},…],"owners":["0 1 2","1 2 0",…],
 *    "next":{"owners":[…],"acceptLoss":false},"removed":[{"id":"n9",…}],
 *    "settings":{"siblings":[{"prefix":"cart/","redis":"refuse","sinceMs":1797764919169}]},"level":7,"followsFile":false,"n":3}
 *
 * `"id":"<32 hex digits>"` comes after `version`, and after the `name` of each entry in `others`.
 * `regions` comes after `settings`: `"regions":{"here":"eu","home":"eu","others":[{"name":"us","founding":7,"nodes":[…]}]}`.
 *
 * Records of release 0.1.0 lack `level` and `followsFile`.
 */

import { isNodeId, type NodeId, type SharedSettings } from '../config.ts';
import { StoreError } from '../errors.ts';
import type { SiblingPrefix } from '../siblings/sibling-keys.ts';
import { isClusterId } from './cluster-id.ts';
import { baseLevel, latestLevel } from './cluster-level.ts';
import {
  initialVersion,
  type ClusterMember,
  type ClusterRecord,
  type ReplicaTable,
  type StagedChange,
} from './cluster-record.ts';
import { checkInvariants } from './cluster-record-invariants.ts';
import { isHomeState } from './home-transfer.ts';
import type { RemovedRegion, RemoteRegion, PrefixHome, RegionNode, Regions } from './regions.ts';

type Fields = ReadonlyMap<string, unknown>;

/** Serialises a record canonically: equal records give identical JSON. */
export function serializeClusterRecord(record: ClusterRecord): string {
  const {
    version,
    founding,
    level,
    followsFile,
    members,
    owners,
    next,
    removed,
    settings,
    regions,
    lastRegions,
  } = record;
  const indexById = new Map(members.map(({ id }, index) => [id, index]));
  const formatReplicas = (table: ReplicaTable): string[] =>
    table.map((replicaIds) => replicaIds.map((replicaId) => indexById.get(replicaId)).join(' '));
  return JSON.stringify({
    version,
    id: record.id,
    founding,
    members: members.map(memberToJson),
    owners: formatReplicas(owners),
    ...(next === undefined
      ? {}
      : { next: { owners: formatReplicas(next.owners), acceptLoss: next.acceptLoss } }),
    ...(removed === undefined ? {} : { removed: removed.map(memberToJson) }),
    ...(settings === undefined ? {} : { settings: settingsToJson(settings) }),
    ...(regions === undefined ? {} : { regions: regionsToJson(regions) }),
    ...(lastRegions === undefined ? {} : { lastRegions: regionsToJson(lastRegions) }),
    level,
    followsFile,
    n: record.n,
  });
}

/**
 * The record as sent to the CLI. compat(0.12.0): that CLI rejects a record with a higher level, although it needs only the members. So the
 * level is capped here, and sent separately.
 */
export function toCliRecord(record: ClusterRecord): unknown {
  return JSON.parse(serializeClusterRecord({ ...record, level: baseLevel }));
}

function settingsToJson({ siblings, groups, wholeGroups }: SharedSettings): object {
  return { siblings: siblings?.map(prefixToJson), groups, wholeGroups };
}

/** Puts the fields in canonical order. `JSON.stringify` omits undefined fields. */
function prefixToJson({ prefix, redis, sinceMs, groups }: SiblingPrefix): object {
  return { prefix, redis, sinceMs, groups };
}

function regionsToJson(regions: Regions): object {
  const { here, home, homes, beganEmpty, others, former, formerNodes, failoverEndMs, givenUpBy } = regions;
  const homeToJson = (entry: PrefixHome): object => {
    const { prefix, home: to, from, state, sinceMs, hadUpToMs, isReconciling, term } = entry;
    return { prefix, home: to, from, state, sinceMs, hadUpToMs, isReconciling, term };
  };
  const nodeToJson = ({ id, address }: RegionNode): object => ({ id, address });
  const regionToJson = ({ name, id, founding, nodes, metAt }: RemoteRegion): object => {
    return { name, id, founding, nodes: nodes.map(nodeToJson), metAt };
  };
  return {
    here,
    home,
    homes: homes?.map(homeToJson),
    beganEmpty,
    others: others.map(regionToJson),
    former: former?.map(({ founding, since }) => ({ founding, since })),
    formerNodes,
    failoverEndMs,
    givenUpBy,
  };
}

/** Puts a member's fields in canonical order. `JSON.stringify` omits undefined fields. */
function memberToJson({ id, weight, zone, address, clients, disk, node, wish }: ClusterMember): object {
  const stagedChangeJson = wish && {
    go: wish.go,
    weight: wish.weight,
    replacedBy: wish.replacedBy,
    zone: wish.zone,
  };
  return { id, weight, zone, address, clients, disk, node, wish: stagedChangeJson };
}

/** Parses and validates a cluster record. Throws `RECORD_INVALID` if it is malformed, or violates an invariant. */
export function parseClusterRecord(text: string): ClusterRecord {
  const fields = toFieldMap(parseJson(text));
  const members = readArray(fields, 'members').map(parseMember);
  const ids = members.map(({ id }) => id);
  const replicaTable = readArray(fields, 'owners').map((replicaIds) => parseReplicaIds(replicaIds, ids));
  const next = fields.get('next') === undefined ? undefined : toFieldMap(fields.get('next'));
  const nextReplicas =
    next && readArray(next, 'owners').map((replicaIds) => parseReplicaIds(replicaIds, ids));
  const removed = fields.get('removed') === undefined ? [] : readArray(fields, 'removed').map(parseMember);
  const version = readUint32(fields, 'version');
  const record: ClusterRecord = {
    version,
    ...readClusterId(fields),
    founding: readUint32(fields, 'founding'),
    level: readLevel(fields),
    followsFile: fields.get('followsFile') === true || version === initialVersion,
    ...(fields.get('n') === undefined ? {} : { n: readUint32(fields, 'n') }),
    members,
    owners: replicaTable,
    ...(nextReplicas === undefined
      ? {}
      : { next: { owners: nextReplicas, acceptLoss: next?.get('acceptLoss') === true } }),
    ...(removed.length === 0 ? {} : { removed }),
    ...(fields.get('settings') === undefined
      ? {}
      : { settings: parseSettings(toFieldMap(fields.get('settings'))) }),
    ...(fields.get('regions') === undefined
      ? {}
      : { regions: parseRegions(toFieldMap(fields.get('regions'))) }),
    ...(fields.get('lastRegions') === undefined
      ? {}
      : { lastRegions: parseRegions(toFieldMap(fields.get('lastRegions'))) }),
  };
  checkInvariants(record);
  return record;
}

function parseSettings(fields: Fields): SharedSettings {
  const has = (name: string): boolean => fields.get(name) !== undefined;
  return {
    ...(has('siblings')
      ? { siblings: readArray(fields, 'siblings').map((prefix) => parseSiblingPrefix(toFieldMap(prefix))) }
      : {}),
    ...(has('groups') ? { groups: readStrings(fields, 'groups') } : {}),
    ...(has('wholeGroups') ? { wholeGroups: readStrings(fields, 'wholeGroups') } : {}),
  };
}

function parseRegions(fields: Fields): Regions {
  const remoteRegions = readArray(fields, 'others')
    .map(toFieldMap)
    .map((region): RemoteRegion => {
      const nodes = readArray(region, 'nodes')
        .map(toFieldMap)
        .map((node): RegionNode => {
          return { id: readNodeId(node, 'id'), address: readString(node, 'address') };
        });
      const metAt = region.get('metAt') === undefined ? {} : { metAt: readUint32(region, 'metAt') };
      const [name, founding] = [readString(region, 'name'), readUint32(region, 'founding')];
      return { name, ...readClusterId(region), founding, nodes, ...metAt };
    });
  const startedEmpty = fields.get('beganEmpty') === true;
  const has = (name: string): boolean => fields.get(name) !== undefined;
  const parseFormerRegion = (region: Fields): RemovedRegion => {
    return { founding: readUint32(region, 'founding'), since: readUint32(region, 'since') };
  };
  return {
    here: readString(fields, 'here'),
    home: readString(fields, 'home'),
    ...(has('homes') ? { homes: readArray(fields, 'homes').map(parseHome) } : {}),
    ...(startedEmpty ? { beganEmpty: true } : {}),
    others: remoteRegions,
    ...(has('former') ? { former: readArray(fields, 'former').map(toFieldMap).map(parseFormerRegion) } : {}),
    ...(has('formerNodes') ? { formerNodes: readNodeIds(fields, 'formerNodes') } : {}),
    ...(has('failoverEndMs') ? { failoverEndMs: readTimeMs(fields, 'failoverEndMs') } : {}),
    ...(has('givenUpBy') ? { givenUpBy: readString(fields, 'givenUpBy') } : {}),
  };
}

function parseHome(value: unknown): PrefixHome {
  const fields = toFieldMap(value);
  const state = fields.get('state');
  if (!isHomeState(state)) throw invalidRecordError(`unknown home region state ${JSON.stringify(state)}`);
  return {
    prefix: readString(fields, 'prefix'),
    home: readString(fields, 'home'),
    from: readString(fields, 'from'),
    state,
    sinceMs: readTimeMs(fields, 'sinceMs'),
    ...(fields.get('hadUpToMs') === undefined ? {} : { hadUpToMs: readTimeMs(fields, 'hadUpToMs') }),
    ...(fields.get('isReconciling') === true ? { isReconciling: true } : {}),
    term: readUint32(fields, 'term'),
  };
}

function readTimeMs(fields: Fields, name: string): number {
  const value = fields.get(name);
  if (typeof value === 'number' && Number.isSafeInteger(value)) return value;
  throw invalidRecordError(`"${name}" must be an integer, got ${JSON.stringify(value)}`);
}

function readNodeIds(fields: Fields, name: string): readonly NodeId[] {
  return readArray(fields, name).map((id) => {
    if (typeof id === 'string' && isNodeId(id)) return id;
    throw invalidRecordError(`"${name}" must contain node ids, got ${JSON.stringify(id)}`);
  });
}

function readStrings(fields: Fields, field: string): readonly string[] {
  return readArray(fields, field).map((name) => {
    if (typeof name === 'string') return name;
    throw invalidRecordError(`"${field}" must contain strings, got ${JSON.stringify(name)}`);
  });
}

function parseSiblingPrefix(fields: Fields): SiblingPrefix {
  const [redis, sinceMs] = [fields.get('redis'), fields.get('sinceMs')];
  if (redis !== 'refuse' && redis !== 'newest')
    throw invalidRecordError(`"redis" must be "refuse" or "newest", got ${JSON.stringify(redis)}`);
  if (sinceMs !== undefined && !Number.isSafeInteger(sinceMs))
    throw invalidRecordError(`"sinceMs" must be an integer, got ${JSON.stringify(sinceMs)}`);
  const prefix = readString(fields, 'prefix');
  return {
    prefix,
    redis,
    ...(typeof sinceMs === 'number' ? { sinceMs } : {}),
    ...(fields.get('groups') === undefined ? {} : { groups: readStrings(fields, 'groups') }),
  };
}

function readClusterId(fields: Fields): { readonly id?: string } {
  const id = fields.get('id');
  if (id === undefined) return {};
  if (typeof id === 'string' && isClusterId(id)) return { id };
  throw invalidRecordError(`a cluster id must be 32 hexadecimal digits, got ${JSON.stringify(id)}`);
}

function readLevel(fields: Fields): number {
  const level = fields.get('level') === undefined ? baseLevel : readUint32(fields, 'level');
  // No level up to `baseLevel` has changed what stored data means, so all nodes can read a lower one as that, without a vote.
  if (level <= latestLevel) return Math.max(level, baseLevel);
  const message = `the cluster has compatibility level ${level}, but this version supports up to ${latestLevel}: install a newer version`;
  throw new StoreError('FORMAT_UNSUPPORTED', message);
}

function parseMember(value: unknown): ClusterMember {
  const fields = toFieldMap(value);
  const weight = fields.get('weight');
  if (!isWeight(weight))
    throw invalidRecordError(`"weight" must be a positive number, got ${JSON.stringify(weight)}`);
  const stagedChange = fields.get('wish');
  return {
    id: readNodeId(fields, 'id'),
    weight,
    zone: readString(fields, 'zone'),
    address: readString(fields, 'address'),
    clients: readString(fields, 'clients'),
    disk: readString(fields, 'disk'),
    ...(fields.get('node') === undefined ? {} : { node: readNodeId(fields, 'node') }),
    ...(stagedChange === undefined ? {} : { wish: parseStagedChange(toFieldMap(stagedChange)) }),
  };
}

function parseStagedChange(fields: Fields): StagedChange {
  const [departure, weight] = [fields.get('go'), fields.get('weight')];
  if (departure !== undefined && departure !== 'leave' && departure !== 'remove')
    throw invalidRecordError(`"wish.go" must be "leave" or "remove", got ${JSON.stringify(departure)}`);
  if (weight !== undefined && !isWeight(weight))
    throw invalidRecordError(`"wish.weight" must be a positive number, got ${JSON.stringify(weight)}`);
  return {
    ...(departure === undefined ? {} : { go: departure }),
    ...(weight === undefined ? {} : { weight }),
    ...(fields.get('replacedBy') === undefined ? {} : { replacedBy: readNodeId(fields, 'replacedBy') }),
    ...(fields.get('zone') === undefined ? {} : { zone: readString(fields, 'zone') }),
  };
}

function isWeight(value: unknown): value is number {
  return typeof value === 'number' && value > 0 && value < Number.POSITIVE_INFINITY;
}

function parseReplicaIds(text: unknown, ids: readonly NodeId[]): readonly NodeId[] {
  if (typeof text !== 'string')
    throw invalidRecordError(`owners must be strings, got ${JSON.stringify(text)}`);
  return text.split(' ').map((index) => {
    const id = ids[Number(index)];
    if (id !== undefined) return id;
    throw invalidRecordError(`owners must be member indexes, got ${JSON.stringify(text)}`);
  });
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    throw invalidRecordError('malformed JSON', error);
  }
}

function toFieldMap(value: unknown): Fields {
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    throw invalidRecordError('expected a JSON object');
  return new Map(Object.entries(value));
}

function readArray(fields: Fields, name: string): readonly unknown[] {
  const value = fields.get(name);
  if (!Array.isArray(value)) throw invalidRecordError(`"${name}" must be an array`);
  return value;
}

function readString(fields: Fields, name: string): string {
  const value = fields.get(name);
  if (typeof value !== 'string') throw invalidRecordError(`"${name}" must be a string`);
  return value;
}

function readNodeId(fields: Fields, name: string): NodeId {
  const value = readString(fields, name);
  if (!isNodeId(value)) throw invalidRecordError(`"${name}" must be a node id, got ${JSON.stringify(value)}`);
  return value;
}

function readUint32(fields: Fields, name: string): number {
  const value = fields.get(name);
  if (typeof value !== 'number' || !Number.isInteger(value) || value < 0 || value >= 2 ** 32) {
    throw invalidRecordError(`"${name}" must be an unsigned 32-bit integer, got ${JSON.stringify(value)}`);
  }
  return value;
}

function invalidRecordError(problem: string, cause?: unknown): StoreError {
  const options = cause === undefined ? {} : { cause };
  return new StoreError('RECORD_INVALID', `invalid cluster record: ${problem}`, options);
}
