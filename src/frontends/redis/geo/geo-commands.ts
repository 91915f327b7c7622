/** Geospatial commands on sorted sets, such as `GEOADD` and `GEOSEARCH`. A search scans every member. */

import { SortedSet } from '../../values/collections/sorted-set.ts';
import { textOf, elementReply } from '../collections/elements.ts';
import { sortedSetCommands } from '../collections/sorted-set-commands.ts';
import { scoresOf } from '../collections/sorted-set.ts';
import type { Command, CommandKeys } from '../command/command.ts';
import { optionOf, syntaxError, type Args } from '../command/command-args.ts';
import { defineCommand, type Traits } from '../command/define-command.ts';
import type { KeyCell } from '../engine/key-cell.ts';
import { doubleOf, integerOf } from '../command/numbers.ts';
import {
  arrayReply,
  CommandError,
  integerReply,
  nullReply,
  textReply,
  type Reply,
} from '../protocol/reply.ts';
import { replaceValue } from '../multi-key/moving-commands.ts';
import {
  distanceBetween,
  geohashOf,
  latitudeMax,
  longitudeMax,
  placeOf,
  scoreOf,
  type Place,
} from './geo-hash.ts';

const addToSet = sortedSetCommands.find(({ name }) => name === 'zadd')?.onKey;
const units: ReadonlyMap<string, number> = new Map([
  ['m', 1],
  ['km', 1_000],
  ['ft', 0.3048],
  ['mi', 1_609.34],
]);
const searchOptions = '[ASC | DESC] [COUNT count [ANY]] [WITHCOORD] [WITHDIST] [WITHHASH]';
const radiusOptions = `${searchOptions} [STORE key | STOREDIST key]`;
/** The lowest argument index at which `STORE` can appear in `GEORADIUS` and its variants. */
const optionsBegin = 5;
const none = Buffer.alloc(0);
/** The keys of a radius command with `STORE`: the source key and the destination key. */
const storedKeys: CommandKeys = {
  first: 1,
  last: 1,
  step: 1,
  among: (args) => [...args.slice(1, 2), ...args.slice((storeAt(args) ?? args.length) + 1).slice(0, 1)],
};

/** The options of a search. Lengths are in metres. */
interface Search {
  readonly from: (cell: KeyCell) => Place;
  readonly area: { readonly radius: number } | { readonly width: number; readonly height: number };
  /** The distance unit of the reply, in metres: for example, 1,000 for `KM`. */
  readonly unit: number;
  readonly order: 'asc' | 'desc' | undefined;
  readonly count: number;
  /** Whether `ANY` was given. The search then stops at the first `count` matches, which need not be the nearest. */
  readonly isAny: boolean;
  /** The options that add data to each member, such as `withdist` or `storedist`. */
  readonly shows: ReadonlySet<string>;
}

/** The search parameters from the positional arguments. `at` is the position of the first option. */
type Start = { readonly at: number } & Partial<Search>;

interface Found extends Place {
  readonly member: string;
  readonly score: number;
  readonly distance: number;
}

const searchedArea =
  '<FROMMEMBER member | FROMLONLAT longitude latitude> ' +
  '<BYRADIUS radius <M | KM | FT | MI> | BYBOX width height <M | KM | FT | MI>>';

export const geoCommands: readonly Command[] = [
  defineCommand(
    'geoadd key [NX | XX] [CH] longitude latitude member [longitude latitude member ...]',
    'sorted-set write 3.2.0 denyoom @geo',
    'Adds members with their coordinates, or moves them. Returns the number of new members. With CH, also counts moved members.',
    add,
  ),
  defineCommand(
    'geodist key member1 member2 [M | KM | FT | MI]',
    'sorted-set readonly 3.2.0 @geo',
    'Returns the distance between two members.',
    (cell, args) => {
      if (args.length > 5) throw syntaxError();
      const unit = args.length === 5 ? unitOf(args[4]) : 1;
      const [one, other] = [placeIn(cell, args[2]), placeIn(cell, args[3])];
      if (one === undefined || other === undefined) return nullReply;
      return textReply((distanceBetween(one, other) / unit).toFixed(4));
    },
  ),
  defineCommand(
    'geohash key [member [member ...]]',
    'sorted-set readonly 3.2.0 @geo',
    'Returns the positions of members as geohashes.',
    (cell, args) => {
      const scores = scoresOf(cell);
      const replies = args.slice(2).map((arg) => {
        const score = scores.get(textOf(arg));
        return score === undefined ? nullReply : textReply(geohashOf(score));
      });
      return arrayReply(replies);
    },
  ),
  defineCommand(
    'geopos key [member [member ...]]',
    'sorted-set readonly 3.2.0 @geo',
    'Returns the longitudes and latitudes of members.',
    (cell, args) =>
      arrayReply(
        args.slice(2).map((arg) => {
          const place = placeIn(cell, arg);
          return place === undefined ? { kind: 'null-array' } : placeReply(place);
        }),
      ),
  ),
  defineCommand(
    `geosearch key ${searchedArea} ${searchOptions}`,
    'sorted-set readonly 6.2.0 @geo',
    'Returns the members within a circle or a box around a point or a member.',
    (cell, args) => search(cell, optionsFrom(args, { at: 2 })),
  ),
  defineCommand(
    `geosearchstore destination source ${searchedArea} [ASC | DESC] [COUNT count [ANY]] [STOREDIST]`,
    'sorted-set write 6.2.0 denyoom @geo',
    'Stores the result of GEOSEARCH in another key. Returns the number of members.',
    (cell, args) => {
      const wanted = optionsFrom(args, { at: 3, extras: /^storedist$/ });
      const isDistance = wanted.shows.has('storedist');
      return storeFound(wanted, {
        source: cell.beside(args[2] ?? none),
        target: cell,
        isDistance,
        event: 'geosearchstore',
      });
    },
  ),
  ...withinRadius('georadius', 'longitude latitude', {
    summary: 'Returns the members within a radius of a point.',
    startOf: (args) => {
      const place = placeOfWords(args[2], args[3]);
      return { at: 6, from: () => place, ...circleOf(args[4], args[5]) };
    },
  }),
  ...withinRadius('georadiusbymember', 'member', {
    summary: 'Returns the members within a radius of a member.',
    startOf: (args) => ({ at: 5, from: placeOfMember(args[2]), ...circleOf(args[3], args[4]) }),
  }),
];

function add(cell: KeyCell, args: Args): Reply {
  let first = 2;
  while (/^(?:nx|xx|ch)$/.test(optionOf(args[first]))) first++;
  const options = args.slice(2, first);
  const given = new Set(options.map(optionOf));
  const places = args.slice(first);
  if (places.length === 0 || places.length % 3 !== 0 || (given.has('nx') && given.has('xx')))
    throw syntaxError();
  const scored: Buffer[] = [];
  for (let index = 0; index < places.length; index += 3) {
    const score = scoreOf(placeOfWords(places[index], places[index + 1]));
    scored.push(Buffer.from(String(score)), places[index + 2] ?? Buffer.alloc(0));
  }
  return addToSet?.(cell, [...args.slice(0, 2), ...options, ...scored]) ?? nullReply;
}

function search(cell: KeyCell, wanted: Search): Reply {
  const { shows, unit } = wanted;
  return arrayReply(
    foundIn(cell, wanted).map((each) => {
      const extras = [
        ...(shows.has('withdist') ? [textReply((each.distance / unit).toFixed(4))] : []),
        ...(shows.has('withhash') ? [integerReply(each.score)] : []),
        ...(shows.has('withcoord') ? [placeReply(each)] : []),
      ];
      return extras.length === 0
        ? elementReply(each.member)
        : arrayReply([elementReply(each.member), ...extras]);
    }),
  );
}

/** Defines a legacy radius command such as `GEORADIUS`, and its read-only `_RO` variant. */
function withinRadius(
  name: string,
  centre: string,
  { summary, startOf }: { readonly summary: string; readonly startOf: (args: Args) => Start },
): readonly Command[] {
  const call = `key ${centre} radius <M | KM | FT | MI>`;
  const arity = -4 - centre.split(' ').length;
  const storing = defineCommand(
    `${name} ${call} ${radiusOptions}`,
    'sorted-set write 3.2.0 denyoom @geo',
    summary,
    {
      arity,
      keys: storedKeys,
      onKey: (cell, args) => {
        const at = storeAt(args) ?? args.length;
        const start = startOf(args);
        const others = args.filter((_, index) => index < start.at || !isAboutStore(args, index));
        const wanted = optionsFrom(others, start);
        if (wanted.shows.size > 0) {
          throw new CommandError(
            'ERR STORE option in GEORADIUS is not compatible with WITHDIST, WITHHASH and WITHCOORD options',
          );
        }
        return storeFound(wanted, {
          source: cell,
          target: cell.beside(args[at + 1] ?? none),
          isDistance: optionOf(args[at]) === 'storedist',
          event: 'georadiusstore',
        });
      },
    },
  );
  const reading = (called: string, options: string, traits: Traits): Command =>
    defineCommand(`${called} ${call} ${options}`, traits, summary, {
      arity,
      onKey: (cell, args) => search(cell, optionsFrom(args, startOf(args))),
    });
  return [
    {
      ...reading(name, radiusOptions, 'sorted-set readonly 3.2.0 denyoom @geo'),
      otherFor: (args) => (storeAt(args) === undefined ? undefined : storing),
    },
    reading(`${name}_ro`, searchOptions, 'sorted-set readonly 3.2.0 @geo'),
  ];
}

/** The index of the last `STORE` or `STOREDIST` option that is followed by a key. */
function storeAt(args: Args): number | undefined {
  const at = args.findLastIndex((_, index) => index >= optionsBegin && isStore(args, index));
  return at < 0 ? undefined : at;
}

/** Whether the argument at `index` is `STORE`, `STOREDIST`, or the destination key of either option. */
function isAboutStore(args: Args, index: number): boolean {
  return isStore(args, index) || isStore(args, index - 1);
}

function isStore(args: Args, index: number): boolean {
  return index + 1 < args.length && /^store(?:dist)?$/.test(optionOf(args[index]));
}

interface Storing {
  readonly source: KeyCell;
  readonly target: KeyCell;
  /** Whether to store distances as the scores (`STOREDIST`), instead of geohashes. */
  readonly isDistance: boolean;
  readonly event: string;
}

function storeFound(wanted: Search, { source, target, isDistance, event }: Storing): Reply {
  const found = foundIn(source, wanted);
  const scores = new SortedSet(
    new Map(
      found.map(({ member, score, distance }) => [member, isDistance ? distance / wanted.unit : score]),
    ),
  );
  target.during(event, () => replaceValue(target, scores));
  return integerReply(scores.size);
}

/** The heap that a search result takes, with its reply. */
const foundHeapBytes = 512;

function foundIn(cell: KeyCell, wanted: Search): readonly Found[] {
  if (cell.as('zset') === undefined) return [];
  const { area, order, count, isAny } = wanted;
  const centre = wanted.from(cell);
  const found: Found[] = [];
  for (const [member, score] of scoresOf(cell)) {
    const place = placeOf(score);
    const distance = distanceBetween(centre, place);
    if (isWithin(area, { centre, place, distance })) found.push({ ...place, member, score, distance });
    if (isAny && found.length === count) break;
    if (found.length % 1_024 === 0) cell.operation.meter?.reserveScratch(found.length * foundHeapBytes);
  }
  // `COUNT` returns the nearest members, unless `ANY` is given.
  if (order !== undefined || (count < Infinity && !isAny)) {
    const sign = order === 'desc' ? -1 : 1;
    found.sort((one, other) => sign * (one.distance - other.distance));
  }
  return found.slice(0, count);
}

function isWithin(
  area: Search['area'],
  { centre, place, distance }: { readonly centre: Place; readonly place: Place; readonly distance: number },
): boolean {
  if ('radius' in area) return distance <= area.radius;
  const northwards = distanceBetween(centre, { ...centre, latitude: place.latitude });
  const eastwards = distanceBetween(place, { ...place, longitude: centre.longitude });
  return northwards <= area.height / 2 && eastwards <= area.width / 2;
}

/** Parses the options, starting at index `known.at`. `known` also holds the search parameters that were given as positional arguments. */
function optionsFrom(args: Args, known: Start & { readonly extras?: RegExp }): Search {
  let { at, from, area, unit, order } = known;
  const { extras = /^with(?:coord|dist|hash)$/ } = known;
  let [count, isAny] = [Infinity, false];
  const shows = new Set<string>();
  const isFixed = area !== undefined;
  // An option may be repeated (go-redis does this), and the last occurrence wins. But some options, such as `BYRADIUS` and `BYBOX`, are
  // mutually exclusive.
  const given = new Set<string>();
  const mayBe = (option: string, other: string): boolean => {
    if (isFixed || given.has(other)) return false;
    given.add(option);
    return true;
  };
  while (at < args.length) {
    const option = optionOf(args[at]);
    const left = args.length - at - 1;
    at++;
    if (option === 'asc' || option === 'desc') order = option;
    else if (extras.test(option)) shows.add(option);
    else if (option === 'any') isAny = true;
    else if (option === 'count' && left >= 1) {
      count = integerOf(args[at++]);
      if (count <= 0) throw new CommandError('ERR COUNT must be > 0');
    } else if (option === 'frommember' && left >= 1 && mayBe(option, 'fromlonlat')) {
      from = placeOfMember(args[at++]);
    } else if (option === 'fromlonlat' && left >= 2 && mayBe(option, 'frommember')) {
      const place = placeOfWords(args[at], args[at + 1]);
      from = () => place;
      at += 2;
    } else if (option === 'byradius' && left >= 2 && mayBe(option, 'bybox')) {
      ({ area, unit } = circleOf(args[at], args[at + 1]));
      at += 2;
    } else if (option === 'bybox' && left >= 3 && mayBe(option, 'byradius')) {
      ({ area, unit } = boxOf(args[at], args[at + 1], args[at + 2]));
      at += 3;
    } else throw syntaxError();
  }
  if (from === undefined) {
    throw new CommandError('ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for geosearch');
  }
  if (area === undefined || unit === undefined) {
    throw new CommandError('ERR exactly one of BYRADIUS and BYBOX can be specified for geosearch');
  }
  if (isAny && count === Infinity) throw new CommandError('ERR the ANY argument requires COUNT argument');
  return { from, area, unit, order, count, isAny, shows };
}

function circleOf(
  arg: Buffer | undefined,
  unitArg: Buffer | undefined,
): { readonly area: { readonly radius: number }; readonly unit: number } {
  const radius = doubleOf(arg, 'need numeric radius');
  if (radius < 0) throw new CommandError('ERR radius cannot be negative');
  const unit = unitOf(unitArg);
  return { area: { radius: radius * unit }, unit };
}

function boxOf(...[widthArg, heightArg, unitArg]: readonly (Buffer | undefined)[]): {
  readonly area: { readonly width: number; readonly height: number };
  readonly unit: number;
} {
  const [width, height] = [
    doubleOf(widthArg, 'need numeric width'),
    doubleOf(heightArg, 'need numeric height'),
  ];
  if (width < 0 || height < 0) throw new CommandError('ERR height or width cannot be negative');
  const unit = unitOf(unitArg);
  return { area: { width: width * unit, height: height * unit }, unit };
}

function unitOf(arg: Buffer | undefined): number {
  const unit = units.get(optionOf(arg));
  if (unit === undefined) throw new CommandError('ERR unsupported unit provided. please use M, KM, FT, MI');
  return unit;
}

function placeOfWords(longitudeArg: Buffer | undefined, latitudeArg: Buffer | undefined): Place {
  const [longitude, latitude] = [doubleOf(longitudeArg), doubleOf(latitudeArg)];
  if (Math.abs(longitude) <= longitudeMax && Math.abs(latitude) <= latitudeMax)
    return { longitude, latitude };
  const pair = `${longitude.toFixed(6)},${latitude.toFixed(6)}`;
  throw new CommandError(`ERR invalid longitude,latitude pair ${pair}`);
}

function placeOfMember(arg: Buffer | undefined): Search['from'] {
  return (cell) => {
    const place = placeIn(cell, arg);
    if (place === undefined) throw new CommandError('ERR could not decode requested zset member');
    return place;
  };
}

function placeIn(cell: KeyCell, arg: Buffer | undefined): Place | undefined {
  const score = scoresOf(cell).get(textOf(arg));
  return score === undefined ? undefined : placeOf(score);
}

function placeReply({ longitude, latitude }: Place): Reply {
  const exact = (value: number): Reply => ({
    kind: 'double',
    value,
    text: value.toFixed(17).replace(/\.?0+$/, ''),
  });
  return arrayReply([exact(longitude), exact(latitude)]);
}
