/**
 * The frontend as the commands in each database see it (`database.ts`). They see the names of keys without the prefix, since
 * they reach them only through the view of their database.
 */

import { databases } from './database.ts';
import type { ServerView } from './session.ts';
import { WaitingClients } from './waiting/waiting-clients.ts';

export class DatabaseViews {
  readonly #views: ServerView[];

  constructor(first: ServerView) {
    this.#views = [first];
  }

  /** Undefined for a number without a database. */
  at(index: number): ServerView | undefined {
    const database = databases[index];
    const [first] = this.#views;
    if (database === undefined || first === undefined) return undefined;
    return (this.#views[index] ??= Object.assign(Object.create(first) as ServerView, {
      database,
      waitingClients: new WaitingClients(),
    }));
  }
}

/** The server as a client of database 0 sees it: scripts and libraries are kept there for all databases. */
export function inFirstDatabase(server: ServerView): ServerView {
  return server.databases.at(0) ?? server;
}
