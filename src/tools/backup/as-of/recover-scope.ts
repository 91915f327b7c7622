/**
 * Makes a scope of the running cluster equal to a past copy, by ordinary client requests. These take new timestamps, so a recovery can
 * itself be undone.
 *
 * The writes are not atomic, so the scope's writers must have stopped. The same comparison runs three times: to find writers before anything
 * is written, to write the differences, and to find that none is left.
 */

import { knownNodeIds, knownRegions, type ClusterRecord } from '../../../core/cluster/cluster-record.ts';
import { HomeRegions } from '../../../core/cluster/home-regions.ts';
import { StoreError } from '../../../core/errors.ts';
import { GroupKeys } from '../../../core/groups/group-keys.ts';
import { keyBytes, keyToString, startsWith } from '../../../core/record/key-bytes.ts';
import { SiblingKeys } from '../../../core/siblings/sibling-keys.ts';
import { currentTimeMs } from '../../export-keys.ts';
import { KeyRefusedError } from '../../retrying-client.ts';
import { throwIfMostRefused, writeVersion } from '../../version-writer.ts';
import { writeContent } from '../merge-backup.ts';
import { hasVersion } from '../restore-if-unchanged.ts';
import { compareKey, type KeyComparison } from './key-comparison.ts';
import { RecoveryReport, type LeftReason } from './recovery-report.ts';
import { surveyScope, type SurveyedKey, type SurveyOptions } from './scope-survey.ts';

/** A key that expires this soon may vanish without a writer. It is longer than the comparison of one key takes. */
const expiryToleranceMs = 60_000;

export interface RecoveryOptions extends Omit<SurveyOptions, 'groupKeys'> {
  readonly record: ClusterRecord;
  /** The cluster's time when the command began. A later write is a client's. */
  readonly startedMs: number;
  /** The prefixes of the caches, whose keys may vanish at any time. */
  readonly cachePrefixes: readonly string[];
}

export class ScopeRecovery {
  readonly #options: RecoveryOptions & SurveyOptions;
  readonly #homes = new HomeRegions();
  /** The keys that were left because they had changed since the export. */
  readonly #changedNames = new Set<string>();
  /** The number of keys in the scope, once `plan` has counted them. */
  #keyCount: number | undefined;

  constructor(options: RecoveryOptions) {
    const { record } = options;
    const { groups = [], siblings = [] } = record.settings ?? {};
    this.#options = { ...options, groupKeys: new GroupKeys(new SiblingKeys(siblings), groups) };
    this.#homes.configure(knownRegions(record), knownNodeIds(record));
  }

  /** Writes nothing, and reports what `apply` would do. */
  async plan(): Promise<RecoveryReport> {
    const report = new RecoveryReport();
    await this.#survey('comparing', report, async (surveyed) => {
      this.#options.scope.markFound(surveyed.key);
      report.add(surveyed.key, await this.#decide(surveyed));
    });
    this.#keyCount = report.keyCount;
    return report;
  }

  /** Writes the differences, and adds each key to `report`. */
  async apply(report: RecoveryReport): Promise<void> {
    const { client } = this.#options;
    await this.#survey('restoring', report, async (surveyed) => {
      const { key, past } = surveyed;
      let outcome = await this.#decide(surveyed);
      if (past !== undefined && (outcome === 'created' || outcome === 'replaced')) {
        const hasExpired =
          (await writeContent(client, past, { overwrite: true, isDelete: false })) === 'expired';
        if (hasExpired) outcome = outcome === 'created' ? 'expired' : 'deleted';
      }
      if (outcome === 'deleted') await writeVersion(client, { key, value: undefined });
      report.add(key, outcome);
    });
  }

  /** Adds to `report` the keys that differ although `apply` has left none that it could restore. */
  async verify(report: RecoveryReport): Promise<void> {
    const { client } = this.#options;
    await this.#survey('verifying', report, async (surveyed) => {
      const { key, isUntouched } = surveyed;
      if (isUntouched || this.#changedNames.has(keyToString(keyBytes(key)))) return;
      const comparison = await compareKey(client, surveyed, expiryToleranceMs);
      const { effect } = comparison;
      const mayBeEvicted = effect === 'created' && this.#isCached(key);
      if (effect === 'unchanged' || effect === 'expired' || mayBeEvicted) return;
      if (this.#findObstacle(key, comparison) === undefined) report.add(key, 'written');
    });
  }

  async #decide(surveyed: SurveyedKey): Promise<KeyComparison['effect'] | LeftReason> {
    const { client, startedMs, scope } = this.#options;
    const { key, isUntouched, initialExpiryMs } = surveyed;
    if (isUntouched) return 'unchanged';
    const comparison = await compareKey(client, surveyed, 0);
    const { effect, writtenMs, reply } = comparison;
    // A delete in a key group leaves no tombstone.
    const shouldExist =
      initialExpiryMs === 0 || (initialExpiryMs ?? 0) > currentTimeMs(reply) + expiryToleranceMs;
    if (writtenMs > startedMs || (reply.status === 404 && shouldExist && !this.#isCached(key)))
      return 'written';
    if (effect === 'unchanged' || effect === 'expired') return effect;
    const versions = scope.versionsOf?.(key);
    const hasChanged =
      versions !== undefined &&
      (versions.length === 0
        ? reply.status !== 404
        : !versions.some((version) => hasVersion(reply, version)));
    if (hasChanged) this.#changedNames.add(keyToString(keyBytes(key)));
    return this.#findObstacle(key, comparison) ?? (hasChanged ? 'changed' : effect);
  }

  #isCached(key: Uint8Array): boolean {
    return this.#options.cachePrefixes.some((prefix) => startsWith(keyBytes(key), Buffer.from(prefix)));
  }

  /** Another region receives only some of a key's versions, and no intents. */
  #findObstacle(key: Uint8Array, { hasSiblings }: KeyComparison): LeftReason | undefined {
    const recordKey = this.#options.groupKeys.groupOf(keyBytes(key)) ?? key;
    const { kind } = this.#homes.getHome(keyBytes(recordKey));
    if (kind !== 'local') return kind === 'active-active' ? 'active_active' : 'other_home';
    return hasSiblings ? 'siblings' : undefined;
  }

  #survey(
    activity: string,
    report: RecoveryReport,
    work: (key: SurveyedKey) => Promise<void>,
  ): Promise<void> {
    const visit = async (surveyed: SurveyedKey): Promise<void> => {
      try {
        await work(surveyed);
      } catch (error) {
        if (!(error instanceof KeyRefusedError) && !(error instanceof StoreError)) throw error;
        report.refused.add(surveyed.key, error.message);
        throwIfMostRefused('keys were refused', report.refused.count, report.keyCount);
      }
    };
    return surveyScope(this.#options, { activity, keyCount: this.#keyCount, visit });
  }
}
