/** Checks that a hung disk holds up no client for long: its node answers by the deadline, and hands its clients to the other nodes. */

import type { NodeId } from '../../core/config.ts';
import type { Violation } from './violation.ts';

/** How long a node may keep its clients after its disk has stopped responding. */
export const stepDownMsMax = 5_000;

/** Times are in milliseconds since the start of the fault. */
export interface TimedRequest {
  /** How the client chooses its node. */
  readonly route: 'sentinel' | 'faulty node' | 'other node';
  readonly name: string;
  readonly startMs: number;
  readonly endMs: number;
  readonly error: string | undefined;
}

/** The nodes to which clients are sent at one moment, by any node. */
export interface Routing {
  readonly atMs: number;
  readonly masters: readonly string[];
  readonly slotOwners: readonly string[];
  readonly readyNodes: readonly string[];
}

export const roles = ['masters', 'slotOwners', 'readyNodes'] as const;

export function checkClientsMakeProgress(input: {
  /** The members of the node whose disk hangs, or `all` if every disk does. */
  readonly hung: readonly NodeId[] | 'all';
  readonly requests: readonly TimedRequest[];
  readonly replyMsMax: number;
  readonly before: Routing;
  readonly during: readonly Routing[];
  readonly after: Routing;
}): Violation[] {
  const { hung, requests, replyMsMax, before, during, after } = input;
  const problems: string[] = [];
  for (const { route, name, startMs, endMs, error } of requests) {
    const subject = `${name} through the ${route} at ${startMs} ms`;
    if (endMs - startMs > replyMsMax) problems.push(`${subject} waited ${endMs - startMs} ms`);
    const mustSucceed = hung !== 'all' && route !== 'faulty node' && startMs >= stepDownMsMax;
    if (mustSucceed && error !== undefined) problems.push(`${subject} failed: ${error}`);
  }
  for (const role of roles) {
    const isUnchanged = (routing: Routing): boolean => routing[role].join() === before[role].join();
    const isRight = (routing: Routing): boolean => {
      if (hung === 'all') return isUnchanged(routing);
      const hasRole = hung.some((id) => routing[role].includes(id));
      return routing[role].length > 0 && (routing.atMs < stepDownMsMax || !hasRole);
    };
    // A former master does not get its role back.
    const isRestored = isUnchanged(after) || (role === 'masters' && hung !== 'all');
    const wrong = during.find((routing) => !isRight(routing)) ?? (isRestored ? undefined : after);
    if (wrong !== undefined)
      problems.push(`${role} are [${wrong[role].join()}] at ${wrong.atMs} ms; hung disks: ${String(hung)}`);
  }
  return problems.map((message) => ({ guarantee: 'clients-make-progress', key: undefined, message }));
}
