/** Tells the failures of a backup that are a node's fault from all others, such as a full destination. Only such a node may be skipped. */

import { errorMessageOf } from '../../core/errors.ts';
import type { InspectedNode } from '../../program/api-client/health-check.ts';
import type { RouteOutcome } from '../../program/api-client/typed-request.ts';
import { CommandFailure } from '../../program/command-failure.ts';

/** `failed`: the node reported an error, or could not be reached. `silent`: the command gave up waiting for it. */
export type CopyFault = 'failed' | 'silent';

/** The copies of some nodes failed. */
export class CopyFailure extends CommandFailure {
  /** By the name of the node. */
  readonly faults: ReadonlyMap<string, CopyFault>;

  constructor(message: string, faults: Iterable<readonly [string, CopyFault]>) {
    super(message);
    this.faults = new Map(faults);
  }
}

/** A node is copying for another backup. This counts as its fault only once the backup can wait no longer. */
export class NodeBusy extends CopyFailure {
  constructor({ name }: InspectedNode) {
    super(`${name} is busy with another backup.`, [[name, 'failed']]);
  }
}

/** The backup would lack acknowledged writes, because too many nodes are missing from it or are being rebuilt. */
export class TooFewCopies extends CommandFailure {}

/** A permanent failure, which a retry would not fix. */
export class PermanentFailure extends CommandFailure {}

/** The failure of a node that returned an error or did not reply. */
export function toCopyFailure(
  { name }: InspectedNode,
  outcome: Exclude<RouteOutcome<unknown>, { kind: 'ok' }>,
): CopyFailure {
  const subject = outcome.kind === 'refused' ? name : `${name} does not answer`;
  return new CopyFailure(`${subject}: ${outcome.message}`, [
    [name, outcome.kind === 'unanswered' ? 'silent' : 'failed'],
  ]);
}

/** One failure with the messages and faults of all `errors`. A node that has both failed and fallen silent counts as silent. */
export function combineFailures(errors: readonly unknown[]): CopyFailure {
  const faults = errors.flatMap((error) => (error instanceof CopyFailure ? [...error.faults] : []));
  const silences = faults.filter(([, fault]) => fault === 'silent');
  return new CopyFailure([...new Set(errors.map(errorMessageOf))].join('\n'), [...faults, ...silences]);
}
