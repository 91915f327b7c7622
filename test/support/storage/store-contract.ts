/**
 * The contract test suite that every `Store` must pass. Each topic has its own file in this folder, and each test gets a store on an empty
 * disk. A failing property test prints its seed.
 */

import { describe, test } from 'node:test';

import { LogStoreHarness, type TestOptions } from './log-store-harness.ts';
import { testConsensusContract } from './store-contract-consensus.ts';
import { testCorruptionContract } from './store-contract-corruption.ts';
import { testDurabilityContract } from './store-contract-durability.ts';
import { testAuthorityContract } from './store-contract-authority.ts';
import { testFingerprintContract } from './store-contract-fingerprints.ts';
import { testFloorContract } from './store-contract-floor.ts';
import { testHintContract } from './store-contract-hints.ts';
import { testMergeContract } from './store-contract-merge.ts';
import { testPageContract } from './store-contract-pages.ts';
import { testRemovalContract } from './store-contract-removal.ts';
import { testScanContract } from './store-contract-scan.ts';
import { testScrubContract } from './store-contract-scrub.ts';
import { testStatusContract } from './store-contract-status.ts';
import { testRangeContract } from './store-contract-ranges.ts';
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
    describe('merging', () => testMergeContract(withStore));
    describe('scans', () => testScanContract(withStore));
    describe('range hashes and ranges', () => testRangeContract(withStore));
    describe('fingerprints', () => testFingerprintContract(withStore));
    describe('authority', () => testAuthorityContract(withStore));
    describe('hints', () => testHintContract(withStore));
    describe('consensus', () => testConsensusContract(withStore));
    describe('pages', () => testPageContract(withStore));
    describe('removal', () => testRemovalContract(withStore));
    describe('tombstone floors', () => testFloorContract(withStore));
    describe('durability', () => testDurabilityContract(withStore));
    describe('corruption', () => testCorruptionContract(withStore));
    describe('scrubs', () => testScrubContract(withStore));
    describe('status and close', () => testStatusContract(withStore));
  });
}
