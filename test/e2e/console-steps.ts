/** What a user does in the console, for the tests in a real browser. */

import assert from 'node:assert/strict';
import type { Locator, Page } from 'playwright-core';
import { until } from '../support/wait.ts';

export class ConsoleSteps {
  readonly page: Page;
  /** The questions that the page has asked. */
  readonly questions: string[] = [];
  /** How the user answers them. */
  isAgreeing = true;

  constructor(page: Page) {
    this.page = page;
    page.on('pageerror', (error) => assert.fail(error));
    page.on('dialog', (dialog) => {
      this.questions.push(dialog.message());
      void (this.isAgreeing ? dialog.accept() : dialog.dismiss());
    });
  }

  async open(name: string): Promise<void> {
    await this.page.locator('#key').fill(name);
    await this.page.locator('#read').click();
    await this.says('.head h2', name);
  }

  says(part: string, text: string | RegExp): Promise<void> {
    return this.page.locator(part, { hasText: text }).first().waitFor();
  }

  async shows(field: Locator, value: string): Promise<void> {
    await until(async () => (await field.inputValue()) === value, `a field shows ${value}`);
  }

  field(label: string): Locator {
    return this.page.getByLabel(label, { exact: true });
  }

  button(name: string): Locator {
    return this.page.getByRole('button', { name, exact: true }).first();
  }

  /** Presses Save, and waits for the bar to say `text`. */
  async save(text: string | RegExp = 'Saved.'): Promise<void> {
    await this.page.locator('#write').click();
    await this.says('.save', typeof text === 'string' ? new RegExp(text) : text);
  }

  /** Waits until the page accepts another action. */
  async pause(): Promise<void> {
    await this.page.locator('[aria-disabled=true]').first().waitFor({ state: 'detached' });
  }

  /** Makes the guard against a double click last, as if the page's clock stood still after the next action. */
  async holdGuard(): Promise<void> {
    await this.page.evaluate(`{
      const original = setTimeout;
      setTimeout = (callback, ms) => original(callback, ms > 500 && ms < 1000 ? 60000 : ms);
    }`);
  }

  async type(command: string): Promise<void> {
    await this.page.locator('#tab-commands').click();
    await this.page.locator('#command').fill(command);
    await this.page.locator('#command').press('Enter');
  }
}
