/**
 * Moves real applications by the migration guide, for the table in docs/guides/compatible-packages.md. Only their URL changes. They need
 * the programs of `scripts/test/install-test-tools.mjs --applications`.
 */

import { Gitea } from '../../applications/moved/gitea.ts';
import type { MovedApplication } from '../../applications/moved/moved-application.ts';
import { Oauth2Proxy } from '../../applications/moved/oauth2-proxy.ts';
import { Symfony } from '../../applications/moved/symfony.ts';
import { eventually } from '../../support/wait.ts';
import type { Machines } from './machines.ts';
import { MigrationGuide, type ApplicationUser } from './migration-guide.ts';

const visitsPerPhase = 15;

export class ApplicationsRunbook {
  readonly machines: Machines;
  readonly #guide: MigrationGuide;
  /** The index of each is its database. Symfony has 0, because Messenger reads a URL's path as the name of its stream. */
  readonly #applications: readonly MovedApplication[];
  #attempts = 0;
  #successes = 0;

  constructor(packageFile: string) {
    this.#guide = new MigrationGuide(packageFile);
    this.machines = this.#guide.machines;
    this.#applications = [new Symfony(), new Oauth2Proxy(), new Gitea()];
  }

  readonly stages: Readonly<Record<string, () => Promise<void>>> = {
    'run on Redis': async () => {
      await this.#guide.startRedis();
      await this.#forEach((application, database) => application.start(this.#guide.formatOldUrl(database)));
      await this.#visit();
      await this.#forEach((application) => application.check());
    },
    'check, create the cluster, copy, add a user for each, and install the proxy': async () => {
      await this.#guide.plan();
      await this.#guide.create();
      await this.#guide.copy();
      await this.#visit();
      for (const [database, application] of this.#applications.entries())
        await this.#guide.addUser(toUser(application, database));
      await this.#guide.installProxy();
    },
    'cut over': async () => {
      await this.#forEach((application) => application.stop());
      await this.#guide.cutOver();
      await this.#forEach((application, database) =>
        application.start(this.#guide.formatNewUrl(toUser(application, database))),
      );
      await this.#visit();
    },
    'move a second server beside them, and roll it back': () => this.#guide.moveSecondServer(),
    'kill the master during visits': async () => {
      let isKilled = false;
      const killing = this.#guide.killMaster().then(() => (isKilled = true));
      await Promise.all([killing, this.#visit(() => isKilled)]);
    },
    'check all that was acknowledged': async () => {
      await this.#forEach((application) => application.check());
      console.log(`${this.#successes} of ${this.#attempts} visits were acknowledged, and none was lost`);
    },
  };

  /** Visits each application until `visitsPerPhase` visits have succeeded while `counts` holds. */
  #visit(counts = (): boolean => true): Promise<void> {
    return this.#forEach(async (application) => {
      for (let count = 0; count < visitsPerPhase; count += Number(counts())) {
        await eventually(() => application.visit(`visit-${this.#attempts++}`));
        this.#successes++;
      }
    });
  }

  async #forEach(step: (application: MovedApplication, database: number) => Promise<void>): Promise<void> {
    await Promise.all(this.#applications.map(step));
  }
}

function toUser(application: MovedApplication, database: number): ApplicationUser {
  return { name: application.constructor.name.toLowerCase(), database };
}
