/**
 * One `ServerView` per `SELECT` database (`database.ts`). Commands access keys only through the view of their database, so they see key
 * names without the database's prefix.
 */

import { databases } from './database.ts';
import type { ServerView } from '../session.ts';
import { WaitingClients } from '../blocking/blocked-clients.ts';

export class DatabaseViews {
  readonly #views: ServerView[];

  constructor(first: ServerView) {
    this.#views = [first];
  }

  /** Returns the view of a database; undefined if the index is out of range. */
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

/** The view of database 0, which stores the scripts and function libraries of all databases. */
export function inFirstDatabase(server: ServerView): ServerView {
  return server.databases.at(0) ?? server;
}
