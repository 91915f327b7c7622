/** Starts a real browser for UI tests, and runs accessibility checks with axe-core. */

import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { chromium, type Browser, type BrowserContextOptions, type Page } from 'playwright-core';
import { browsers, findProgram } from '../../scripts/test/environment.mjs';
import { missing, systemOnly } from '../support/skips.ts';
import { waitTimeoutMs } from './wait-timeout.ts';

export const browserProgram = browsers.map(findProgram).find((path) => path !== undefined) ?? '';
const axe = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');

/**
 * The `skip` option for tests that need a browser: false if one is installed, otherwise the reason to skip. Throws in CI if there is none.
 */
export function withoutBrowser(): string | false {
  return systemOnly || (browserProgram === '' && missing('chromium-headless-shell'));
}

export function startBrowser(): Promise<Browser> {
  return chromium.launch({ executablePath: browserProgram, timeout: waitTimeoutMs });
}

export async function openPage(browser: Browser, options?: BrowserContextOptions): Promise<Page> {
  const page = await browser.newPage(options);
  page.setDefaultTimeout(waitTimeoutMs);
  return page;
}

/** One line for each accessibility violation of the page in its current state. */
export async function accessibilityFaults(page: Page): Promise<readonly string[]> {
  await page.evaluate(axe);
  const { violations } = await page.evaluate<{
    violations: { id: string; nodes: { html: string; failureSummary: string }[] }[];
  }>(`axe.run({ resultTypes: ['violations'] })`);
  return violations.flatMap(({ id, nodes }) =>
    nodes.map((node) => `${id}: ${node.html} ${node.failureSummary}`),
  );
}
