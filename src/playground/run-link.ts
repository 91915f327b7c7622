/**
 * Encodes a playground run in a URL fragment: the seed, and either a lesson name or a list of steps.
 *
 *   #seed=7&story=partition
 *   #seed=7&steps=cluster+3+n=3+r=2+w=2;put+n1+cart/1+apples&hash=0123456789abcdef
 *
 * Browsers never send a fragment to a server. The trace hash comes last, so its presence shows that the link was not truncated. After a
 * replay, a matching hash shows that the original run was reproduced exactly.
 */

import { StoreError } from '../core/errors.ts';
import { seedMax } from '../sim/kernel/sim-random.ts';

export interface SharedRun {
  readonly seed: number;
  /** The name of a built-in lesson (a `.story` file). */
  readonly story?: string;
  readonly steps?: readonly string[];
  /** The hash of the simulator's trace after the last step; undefined for a built-in lesson. */
  readonly traceHash?: string;
}

/** Maximum length of a link, chosen so that browsers and chat programs can handle it. */
export const linkLengthMax = 8_000;
const stepsMax = 500;

export function formatRunLink({ seed, story, steps = [], traceHash }: SharedRun): string {
  if (story !== undefined) return `#seed=${seed}&story=${story}`;
  return `#seed=${seed}&steps=${steps.map(escapeStep).join(';')}&hash=${traceHash}`;
}

/**
 * Parses a URL fragment or a whole link. Returns undefined if there is no fragment. Throws `BAD_REQUEST` with a user-facing message if the
 * fragment is invalid.
 */
export function parseRunLink(link: string): SharedRun | undefined {
  const fragment = link.slice(link.indexOf('#') + 1).trim();
  if (!link.includes('#') || fragment === '') return undefined;
  if (fragment.length > linkLengthMax) throw invalidLink('it is too long');
  const fields = new Map(
    fragment.split('&').map((field) => {
      const separatorIndex = field.indexOf('=');
      return [field.slice(0, separatorIndex), field.slice(separatorIndex + 1)];
    }),
  );
  const seedText = fields.get('seed') ?? '7';
  const seed = Number(seedText);
  if (!/^\d{1,10}$/.test(seedText) || seed > seedMax)
    throw invalidLink('its seed must be an integer from 0 to 4294967295');
  const story = fields.get('story');
  if (story !== undefined) {
    if (!/^[a-z-]{1,40}$/.test(story)) throw invalidLink('its lesson name is malformed');
    return { seed, story };
  }
  const steps = fields.get('steps');
  if (steps === undefined) throw invalidLink('it contains neither a lesson nor steps');
  const traceHash = fields.get('hash');
  if (traceHash === undefined || !/^[0-9a-f]{16}$/.test(traceHash)) throw invalidLink('it is truncated');
  const decodedSteps = steps.split(';').map(unescapeStep);
  if (decodedSteps.length > stepsMax) throw invalidLink(`it has more than ${stepsMax} steps`);
  return { seed, steps: decodedSteps, traceHash };
}

function escapeStep(step: string): string {
  return encodeURIComponent(step).replaceAll(/%(?:20|2F|3A|3D)|'/g, (code) => escapeOverrides[code] ?? code);
}

/**
 * Overrides for `encodeURIComponent`: shorter forms that are valid in a fragment. An apostrophe is percent-encoded, since it would end a
 * quoted link in a shell.
 */
const escapeOverrides: Readonly<Record<string, string>> = {
  '%20': '+',
  '%2F': '/',
  '%3A': ':',
  '%3D': '=',
  "'": '%27',
};

function unescapeStep(text: string): string {
  let step: string;
  try {
    step = decodeURIComponent(text.replaceAll('+', ' '));
  } catch {
    throw invalidLink('it contains an invalid escape sequence');
  }
  // A step must be a single, non-empty line.
  if (step.trim() === '' || /[\p{Cc}\u2028\u2029]/u.test(step))
    throw invalidLink('a step is empty or contains a control character');
  return step;
}

function invalidLink(reason: string): StoreError {
  return new StoreError('BAD_REQUEST', `This link is invalid: ${reason}.`);
}
