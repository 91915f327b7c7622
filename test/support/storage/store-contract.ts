/**
 * The contract test suite that every `Store` must pass. Each topic has its own file in this folder, and each test gets a store on an empty
 * disk. A failing property test prints its seed.
 */

import { describe, test } from 'node:test';

import { LogStoreHarness, type TestOptions } from './log-store-harness-contract.ts';
import { contractOfAgreement } from './store-contract-consensus.ts';
import { contractOfDamage } from './store-contract-damage.ts';
import { contractOfDurability } from './store-contract-durability.ts';
import { contractOfVouching } from './store-contract-vouching.ts';
import { contractOfFingerprints } from './store-contract-fingerprints.ts';
import { contractOfFloors } from './store-contract-floor.ts';
import { contractOfHints } from './store-contract-hints.ts';
import { contractOfMerging } from './store-contract-merge.ts';
import { contractOfPages } from './store-contract-pages.ts';
import { contractOfRemoval } from './store-contract-removal.ts';
import { contractOfScans } from './store-contract-scan.ts';
import { contractOfScrubs } from './store-contract-scrub.ts';
import { contractOfStatus } from './store-contract-status.ts';
import { contractOfTrees } from './store-contract-tree.ts';
import type { WithStore } from './with-store.ts';

/** Registers the whole suite under `name`. Every store is opened with `settings`. */
export function storeContract(name: string, settings: TestOptions = {}): void {
  const withStore: WithStore = (title, body, options) => {
    test(title, async () => {
      const harness = new LogStoreHarness(settings);
      try {
        await body(await harness.open(options), harness);
      } finally {
        await harness.dispose();
      }
    });
  };
  describe(`store contract: ${name}`, () => {
    describe('merging', () => contractOfMerging(withStore));
    describe('scans', () => contractOfScans(withStore));
    describe('sums and ranges', () => contractOfTrees(withStore));
    describe('fingerprints', () => contractOfFingerprints(withStore));
    describe('vouching', () => contractOfVouching(withStore));
    describe('hints', () => contractOfHints(withStore));
    describe('consensus', () => contractOfAgreement(withStore));
    describe('pages', () => contractOfPages(withStore));
    describe('removal', () => contractOfRemoval(withStore));
    describe('tombstone floors', () => contractOfFloors(withStore));
    describe('durability', () => contractOfDurability(withStore));
    describe('corruption', () => contractOfDamage(withStore));
    describe('scrubs', () => contractOfScrubs(withStore));
    describe('status and close', () => contractOfStatus(withStore));
  });
}
