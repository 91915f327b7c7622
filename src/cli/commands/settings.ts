/** `mini-dynamo settings`: the settings that all nodes share, and changes of them while clients go on. */

import { sizeWarnings } from '../../frontends/caches-schema.ts';
import { withAmbiguousNumbersQuoted } from '../json-file.ts';
import { cachesText, endedText, settingsText } from '../asking/settings-text.ts';
import { UsageFailure } from '../command-failure.ts';
import { withExamples } from '../options/command-options.ts';
import { findMember, inspectCommand, type InspectOptions } from '../options/inspect-command.ts';
import { remark, say } from '../terminal.ts';

interface SettingsOptions extends InspectOptions {
  readonly siblings?: readonly unknown[];
  readonly groups?: readonly unknown[];
  readonly caches?: Readonly<Record<string, unknown>>;
  readonly home?: Readonly<Record<string, unknown>>;
  readonly acceptLoss?: boolean;
}

export const settingsCommand = withExamples(
  inspectCommand('settings')
    .description('the settings that all nodes share; with an option it changes them, and clients go on')
    .option(
      '--siblings <list>',
      "beginnings of the keys that keep siblings, as in nodes.json or with commas between; '' for none",
      parseList,
    )
    .option(
      '--groups <list>',
      'groups of keys that change in one step: {} for keys that share a {tag}, and beginnings of keys; they can only grow',
      parseList,
    )
    .option(
      '--caches <list>',
      "how much room keys may take, by their beginnings: the ones used longest ago go first; '' for none",
      parseSizes,
    )
    .option(
      '--home <list>',
      'the region that decides on keys, by their beginnings; "any" lets each region write them by itself, for sessions and carts',
      parseHomes,
    )
    .option('--accept-loss', 'with --home: take keys from a region that is lost, with what only that had')
    .action(settings),
  [
    ['settings', ''],
    ['settings --siblings cart/,notes/', 'these, and no others'],
    ["settings --groups '{},bull:'", 'for Redis programs that change several keys at once'],
    ['settings --caches cache:=2GB,page:=500MB', 'these, and no others'],
    ['settings --caches =20GB', 'all keys together'],
    ['settings --home session:=any', 'each region writes these; they stay so'],
    ['settings --home order-us:=us', 'the region "us" decides on these'],
  ],
);

async function settings({
  siblings,
  groups,
  caches,
  home: homes,
  acceptLoss,
  ...options
}: SettingsOptions): Promise<void> {
  const member = await findMember(options);
  const before = await member.ask('GET /cluster');
  const agreed = { siblings, groups, homes };
  const isChanged = Object.values(agreed).some((value) => value !== undefined);
  if (caches !== undefined) {
    say(cachesText(await member.ask('POST /cluster/settings', { caches })));
    for (const warning of [...literalWarnings(Object.keys(caches)), ...sizeWarnings(caches)]) remark(warning);
  }
  if (!isChanged && caches === undefined) {
    const kept = cachesText(await member.ask('GET /debug/persist'));
    say([settingsText(before), kept].filter((text) => text !== '').join('\n'));
  }
  if (!isChanged) return;
  const now = await member.ask('POST /cluster/settings', { ...agreed, accept_loss: acceptLoss });
  say(settingsText(now));
  const ended = endedText(before, now);
  if (ended !== '') remark(ended);
}

/** Warns of beginnings that look like a pattern, a quotation or two caches in one. Such a cache would limit nothing. */
export function literalWarnings(prefixes: readonly string[]): readonly string[] {
  return prefixes.flatMap((prefix) => {
    const [odd] = /[*"']|=\s*\d/.exec(prefix) ?? [];
    if (odd === undefined) return [];
    return `The cache ${prefix} has only keys with that ${odd} in them. Name plain beginnings, as in cache:=2GB,page:=500MB.`;
  });
}

/** Reads `cache:=2GB,page:=500MB`, or an object as it stands in a nodes file. */
function parseSizes(text: string): Readonly<Record<string, unknown>> {
  return parsePairs(
    text,
    (entry) => `${entry} has no size: write cache:=2GB, or '{"cache:":"2 GB"}' as in nodes.json.`,
  );
}

/** Reads `session:=any,order-us:=us`. */
function parseHomes(text: string): Readonly<Record<string, unknown>> {
  return parsePairs(text, (entry) => `${entry} has no home: write session:=any, or the name of a region.`);
}

function parsePairs(text: string, complain: (entry: string) => string): Readonly<Record<string, unknown>> {
  const trimmed = text.trim();
  if (trimmed.startsWith('{')) {
    try {
      return JSON.parse(withAmbiguousNumbersQuoted(trimmed)) as Readonly<Record<string, unknown>>;
    } catch {
      // The end of this function refuses it like any other text.
    }
  }
  return Object.fromEntries(
    // A space is enough between two pairs.
    entriesOf(trimmed.replaceAll(/\s+(?=[^\s=,;]+=)/g, ',')).map((entry) => {
      const at = entry.lastIndexOf('=');
      if (at >= 0) return [beginningIn(entry.slice(0, at)), entry.slice(at + 1).trim()];
      throw new UsageFailure(complain(entry));
    }),
  );
}

/** People write a space behind a comma, or a semicolon for it. A beginning with one of these stands in a list as in nodes.json. */
function entriesOf(text: string): readonly string[] {
  return text
    .split(/[,;\n]/)
    .map((entry) => entry.trim())
    .filter((entry) => entry !== '');
}

/** `cache:*` is how people write all that begins with `cache:`. */
function beginningIn(entry: string): string {
  return entry.trim().replace(/\*$/, '');
}

/** Reads `cart/,notes/`, or a list as it stands in a nodes file. */
function parseList(text: string): readonly unknown[] {
  const trimmed = text.trim();
  if (!trimmed.startsWith('[')) {
    return entriesOf(trimmed).map(beginningIn);
  }
  try {
    // JSON that starts with a bracket is a list.
    return JSON.parse(trimmed) as readonly unknown[];
  } catch {
    throw new UsageFailure(
      `${text} is no list: write cart/,notes/, or '["cart/","notes/"]' as in nodes.json.`,
    );
  }
}
