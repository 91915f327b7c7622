/**
 * The JSON form of the cluster record (the cluster's configuration), as stored on disk, sent to other nodes and shown to operators. The
 * owners of a partition are written as space-separated indexes into the member list.
 *
 *   {"version":7,"founding":2771390862,"members":[{"id":"n1",…},…],"owners":["0 1 2","1 2 0",…],
 *    "next":{"owners":[…],"acceptLoss":false},"removed":[{"id":"n9",…}],
 *    "settings":{"siblings":[{"prefix":"cart/","redis":"refuse","sinceMs":1797764919169}]},"level":2,"followsFile":true}
 *
 * From compatibility level 5 on, `"id":"<32 hex digits>"` comes after `version`, and after the `name` of each entry in `others`.
 * `regions` comes after `settings`: `"regions":{"here":"eu","home":"eu","others":[{"name":"us","founding":7,"nodes":[…]}]}`.
 *
 * compat(level 1): `level` and `followsFile` are omitted, since earlier releases don't write them.
 */

import { isNodeId, type NodeId, type SharedSettings } from '../config.ts';
import { StoreError } from '../errors.ts';
import { limits } from '../limits.ts';
import type { SiblingPrefix } from '../siblings/sibling-keys.ts';
import { isClusterId } from './cluster-id.ts';
import { firstLevel, latestLevel } from './cluster-level.ts';
import {
  foundingVersion,
  type ClusterMember,
  type ClusterRecord,
  type MemberWish,
} from './cluster-record.ts';
import { isHomeState } from './prefix-homes.ts';
import type { FormerRegion, OtherRegion, PrefixHome, RegionNode, Regions } from './regions.ts';

type Fields = ReadonlyMap<string, unknown>;
type Owners = ClusterRecord['owners'];

/** Serialises a record canonically: equal records give identical JSON. */
export function recordText(record: ClusterRecord): string {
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
  const numbers = new Map(members.map(({ id }, index) => [id, index]));
  const texts = (of: Owners): string[] =>
    of.map((owning) => owning.map((owner) => numbers.get(owner)).join(' '));
  return JSON.stringify({
    version,
    id: record.id,
    founding,
    members: members.map(inOrder),
    owners: texts(owners),
    ...(next === undefined ? {} : { next: { owners: texts(next.owners), acceptLoss: next.acceptLoss } }),
    ...(removed === undefined ? {} : { removed: removed.map(inOrder) }),
    ...(settings === undefined ? {} : { settings: settingsInOrder(settings) }),
    ...(regions === undefined ? {} : { regions: regionsInOrder(regions) }),
    ...(lastRegions === undefined ? {} : { lastRegions: regionsInOrder(lastRegions) }),
    ...(level === firstLevel ? {} : { level, followsFile }),
  });
}

/** The highest compatibility level that the CLI of every supported release accepts in a cluster record. */
const levelOfCommands = 2;

/**
 * compat(level 2): the record as sent to the CLI, with its compatibility level capped. An older CLI rejects a record with a higher level,
 * even though it needs only the member list. The real level is sent separately.
 */
export function recordForCommands(record: ClusterRecord): unknown {
  return JSON.parse(recordText({ ...record, level: Math.min(record.level, levelOfCommands) }));
}

function settingsInOrder({ siblings, groups, wholeGroups }: SharedSettings): object {
  return { siblings: siblings?.map(prefixInOrder), groups, wholeGroups };
}

/** Puts the fields in canonical order. `JSON.stringify` omits undefined fields. */
function prefixInOrder({ prefix, redis, sinceMs, groups }: SiblingPrefix): object {
  return { prefix, redis, sinceMs, groups };
}

function regionsInOrder(regions: Regions): object {
  const { here, home, homes, beganEmpty, others, former, formerNodes, givenUpBy } = regions;
  const homeInOrder = (entry: PrefixHome): object => {
    const { prefix, home: to, from, state, sinceMs, hadUpToMs, isReconciling, term } = entry;
    return { prefix, home: to, from, state, sinceMs, hadUpToMs, isReconciling, term };
  };
  const nodeInOrder = ({ id, address }: RegionNode): object => ({ id, address });
  const regionInOrder = ({ name, id, founding, nodes, metAt }: OtherRegion): object => {
    return { name, id, founding, nodes: nodes.map(nodeInOrder), metAt };
  };
  return {
    here,
    home,
    homes: homes?.map(homeInOrder),
    beganEmpty,
    others: others.map(regionInOrder),
    former: former?.map(({ founding, since }) => ({ founding, since })),
    formerNodes,
    givenUpBy,
  };
}

/** Puts a member's fields in canonical order. `JSON.stringify` omits undefined fields. */
function inOrder({ id, weight, zone, address, clients, disk, node, wish }: ClusterMember): object {
  const ofWish = wish && {
    go: wish.go,
    weight: wish.weight,
    replacedBy: wish.replacedBy,
    zone: wish.zone,
  };
  return { id, weight, zone, address, clients, disk, node, wish: ofWish };
}

/** Parses and validates a cluster record. Throws `RECORD_INVALID` if it is malformed. */
export function parseRecord(text: string): ClusterRecord {
  const fields = fieldMap(parseJson(text));
  const members = listIn(fields, 'members').map(memberOf);
  if (members.length === 0 || members.length > limits.membersMax)
    throw invalid(`expected 1 to ${limits.membersMax} members, got ${members.length}`);
  if (new Set(members.map(({ id }) => id)).size < members.length) throw invalid('a member is listed twice');
  const ids = members.map(({ id }) => id);
  const owners = listIn(fields, 'owners').map((owning) => ownersIn(owning, ids));
  const { length } = owners;
  if (length === 0 || length > limits.partitionsMax || (length & (length - 1)) !== 0) {
    throw invalid(`the partition count must be a power of two up to ${limits.partitionsMax}, got ${length}`);
  }
  const next = fields.get('next') === undefined ? undefined : fieldMap(fields.get('next'));
  const nextOwners = next && listIn(next, 'owners').map((owning) => ownersIn(owning, ids));
  if (nextOwners !== undefined && nextOwners.length !== length)
    throw invalid('the current and next owners have different partition counts');
  const removed = fields.get('removed') === undefined ? [] : listIn(fields, 'removed').map(memberOf);
  const version = wholeIn(fields, 'version');
  return {
    version,
    ...clusterIdIn(fields),
    founding: wholeIn(fields, 'founding'),
    level: levelIn(fields),
    followsFile: fields.get('followsFile') === true || version === foundingVersion,
    members,
    owners,
    ...(nextOwners === undefined
      ? {}
      : { next: { owners: nextOwners, acceptLoss: next?.get('acceptLoss') === true } }),
    ...(removed.length === 0 ? {} : { removed }),
    ...(fields.get('settings') === undefined
      ? {}
      : { settings: settingsOf(fieldMap(fields.get('settings'))) }),
    ...(fields.get('regions') === undefined ? {} : { regions: regionsOf(fieldMap(fields.get('regions'))) }),
    ...(fields.get('lastRegions') === undefined
      ? {}
      : { lastRegions: regionsOf(fieldMap(fields.get('lastRegions'))) }),
  };
}

function settingsOf(fields: Fields): SharedSettings {
  const has = (name: string): boolean => fields.get(name) !== undefined;
  return {
    ...(has('siblings')
      ? { siblings: listIn(fields, 'siblings').map((prefix) => prefixOf(fieldMap(prefix))) }
      : {}),
    ...(has('groups') ? { groups: namesIn(fields, 'groups') } : {}),
    ...(has('wholeGroups') ? { wholeGroups: namesIn(fields, 'wholeGroups') } : {}),
  };
}

function regionsOf(fields: Fields): Regions {
  const others = listIn(fields, 'others')
    .map(fieldMap)
    .map((other): OtherRegion => {
      const nodes = listIn(other, 'nodes')
        .map(fieldMap)
        .map((node): RegionNode => {
          return { id: nodeIdIn(node, 'id'), address: textIn(node, 'address') };
        });
      const metAt = other.get('metAt') === undefined ? {} : { metAt: wholeIn(other, 'metAt') };
      const [name, founding] = [textIn(other, 'name'), wholeIn(other, 'founding')];
      return { name, ...clusterIdIn(other), founding, nodes, ...metAt };
    });
  const isNew = fields.get('beganEmpty') === true;
  const has = (name: string): boolean => fields.get(name) !== undefined;
  const formerOf = (region: Fields): FormerRegion => {
    return { founding: wholeIn(region, 'founding'), since: wholeIn(region, 'since') };
  };
  return {
    here: textIn(fields, 'here'),
    home: textIn(fields, 'home'),
    ...(has('homes') ? { homes: listIn(fields, 'homes').map(homeOf) } : {}),
    ...(isNew ? { beganEmpty: true } : {}),
    others,
    ...(has('former') ? { former: listIn(fields, 'former').map(fieldMap).map(formerOf) } : {}),
    ...(has('formerNodes') ? { formerNodes: nodeIdsIn(fields, 'formerNodes') } : {}),
    ...(has('givenUpBy') ? { givenUpBy: textIn(fields, 'givenUpBy') } : {}),
  };
}

function homeOf(value: unknown): PrefixHome {
  const fields = fieldMap(value);
  const state = fields.get('state');
  if (!isHomeState(state)) throw invalid(`unknown home region state ${JSON.stringify(state)}`);
  return {
    prefix: textIn(fields, 'prefix'),
    home: textIn(fields, 'home'),
    from: textIn(fields, 'from'),
    state,
    sinceMs: timeIn(fields, 'sinceMs'),
    ...(fields.get('hadUpToMs') === undefined ? {} : { hadUpToMs: timeIn(fields, 'hadUpToMs') }),
    ...(fields.get('isReconciling') === true ? { isReconciling: true } : {}),
    term: wholeIn(fields, 'term'),
  };
}

function timeIn(fields: Fields, name: string): number {
  const value = fields.get(name);
  if (typeof value === 'number' && Number.isSafeInteger(value)) return value;
  throw invalid(`"${name}" must be an integer, got ${JSON.stringify(value)}`);
}

function nodeIdsIn(fields: Fields, name: string): readonly NodeId[] {
  return listIn(fields, name).map((id) => {
    if (typeof id === 'string' && isNodeId(id)) return id;
    throw invalid(`"${name}" must contain node ids, got ${JSON.stringify(id)}`);
  });
}

function namesIn(fields: Fields, field: string): readonly string[] {
  return listIn(fields, field).map((name) => {
    if (typeof name === 'string') return name;
    throw invalid(`"${field}" must contain strings, got ${JSON.stringify(name)}`);
  });
}

function prefixOf(fields: Fields): SiblingPrefix {
  const [redis, sinceMs] = [fields.get('redis'), fields.get('sinceMs')];
  if (redis !== 'refuse' && redis !== 'newest')
    throw invalid(`"redis" must be "refuse" or "newest", got ${JSON.stringify(redis)}`);
  if (sinceMs !== undefined && !Number.isSafeInteger(sinceMs))
    throw invalid(`"sinceMs" must be an integer, got ${JSON.stringify(sinceMs)}`);
  const prefix = textIn(fields, 'prefix');
  return {
    prefix,
    redis,
    ...(typeof sinceMs === 'number' ? { sinceMs } : {}),
    ...(fields.get('groups') === undefined ? {} : { groups: namesIn(fields, 'groups') }),
  };
}

function clusterIdIn(fields: Fields): { readonly id?: string } {
  const id = fields.get('id');
  if (id === undefined) return {};
  if (typeof id === 'string' && isClusterId(id)) return { id };
  throw invalid(`a cluster id must be 32 hexadecimal digits, got ${JSON.stringify(id)}`);
}

function levelIn(fields: Fields): number {
  const level = fields.get('level') === undefined ? firstLevel : wholeIn(fields, 'level');
  if (level <= latestLevel) return level;
  const message = `the cluster has compatibility level ${level}, but this version supports up to ${latestLevel}: install a newer version`;
  throw new StoreError('FORMAT_UNSUPPORTED', message);
}

function memberOf(value: unknown): ClusterMember {
  const fields = fieldMap(value);
  const weight = fields.get('weight');
  if (!isWeight(weight)) throw invalid(`"weight" must be a positive number, got ${JSON.stringify(weight)}`);
  const wish = fields.get('wish');
  return {
    id: nodeIdIn(fields, 'id'),
    weight,
    zone: textIn(fields, 'zone'),
    address: textIn(fields, 'address'),
    clients: textIn(fields, 'clients'),
    disk: textIn(fields, 'disk'),
    ...(fields.get('node') === undefined ? {} : { node: nodeIdIn(fields, 'node') }),
    ...(wish === undefined ? {} : { wish: wishOf(fieldMap(wish)) }),
  };
}

function wishOf(fields: Fields): MemberWish {
  const [go, weight] = [fields.get('go'), fields.get('weight')];
  if (go !== undefined && go !== 'leave' && go !== 'remove')
    throw invalid(`"wish.go" must be "leave" or "remove", got ${JSON.stringify(go)}`);
  if (weight !== undefined && !isWeight(weight))
    throw invalid(`"wish.weight" must be a positive number, got ${JSON.stringify(weight)}`);
  return {
    ...(go === undefined ? {} : { go }),
    ...(weight === undefined ? {} : { weight }),
    ...(fields.get('replacedBy') === undefined ? {} : { replacedBy: nodeIdIn(fields, 'replacedBy') }),
    ...(fields.get('zone') === undefined ? {} : { zone: textIn(fields, 'zone') }),
  };
}

function isWeight(value: unknown): value is number {
  return typeof value === 'number' && value > 0 && value < Number.POSITIVE_INFINITY;
}

function ownersIn(text: unknown, ids: readonly NodeId[]): readonly NodeId[] {
  const numbers = typeof text === 'string' ? text.split(' ').map(Number) : [];
  const owners = numbers.flatMap((number) => ids[number] ?? []);
  if (owners.length === 0 || new Set(owners).size < numbers.length) {
    throw invalid(`owners must be distinct member indexes, got ${JSON.stringify(text)}`);
  }
  return owners;
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    throw invalid('malformed JSON', error);
  }
}

function fieldMap(value: unknown): Fields {
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    throw invalid('expected a JSON object');
  return new Map(Object.entries(value));
}

function listIn(fields: Fields, name: string): readonly unknown[] {
  const value = fields.get(name);
  if (!Array.isArray(value)) throw invalid(`"${name}" must be an array`);
  return value;
}

function textIn(fields: Fields, name: string): string {
  const value = fields.get(name);
  if (typeof value !== 'string') throw invalid(`"${name}" must be a string`);
  return value;
}

function nodeIdIn(fields: Fields, name: string): NodeId {
  const value = textIn(fields, name);
  if (!isNodeId(value)) throw invalid(`"${name}" must be a node id, got ${JSON.stringify(value)}`);
  return value;
}

function wholeIn(fields: Fields, name: string): number {
  const value = fields.get(name);
  if (typeof value !== 'number' || !Number.isInteger(value) || value < 0 || value >= 2 ** 32) {
    throw invalid(`"${name}" must be an unsigned 32-bit integer, got ${JSON.stringify(value)}`);
  }
  return value;
}

function invalid(what: string, cause?: unknown): StoreError {
  const options = cause === undefined ? {} : { cause };
  return new StoreError('RECORD_INVALID', `invalid cluster record: ${what}`, options);
}
