/**
 * Replicates a Redis server into a cluster: first the snapshot, then the current value of every key that changes.
 *
 * The replication stream is used only to learn which keys to copy, so a hot key is copied once for many changes. After a failure of the
 * stream, a node or this program, keys that may have been missed are copied again. The replication position is saved in the cluster, but
 * only after all changes before that position have been copied.
 *
 * The cluster may hold the only remaining copy of the data. So if the server restarts empty or with old data, the follower changes nothing
 * in the cluster until the user passes `--accept-loss`.
 */

import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';

import { databaseCount } from '../../frontends/redis/databases/database.ts';
import { formatAddress } from '../../program/address.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { formatBytes, printDiagnostic } from '../../program/terminal.ts';
import { importKeys, type ImportEntry } from '../import-keys.ts';
import type { LongTask } from '../long-task.ts';
import { KeyRefused } from '../retrying-client.ts';
import { ChangedKeys } from './changed-keys.ts';
import { Copier } from './copier.ts';
import { DatabaseClients } from './database-clients.ts';
import { ExtraKeys, LossUnconfirmed } from './extra-keys.ts';
import { KeySource } from './key-source.ts';
import { keysInServer } from './names.ts';
import { NodeClients, type NodeOptions } from './node-clients.ts';
import { PulledBytes } from './pulled-bytes.ts';
import { ReceivedSnapshot } from './received-snapshot.ts';
import { ConnectionLost, ServerBusy, type RedisServer } from './redis-client.ts';
import { entryOfImport } from './redis-file.ts';
import { Replication } from './replication.ts';
import { SavedPlace, type FollowedPlace } from './saved-place.ts';
import { keyCountOf, stateIn, type ServerState } from './server-state.ts';
import { SettledChanges } from './settled-changes.ts';
import { snapshotEntries } from './snapshot.ts';
import { keyOfName, libraries, nameOfKey, shownKeyOf, shownNameOf, type RedisKey } from './store-keys.ts';

const pauseMs = 20;
const retryMsMin = 300;
/** Maximum reconnect backoff. It is long because each attempt makes the server generate a new snapshot. */
const retryMsMax = 10_000;
const saveEveryMs = 1_000;
/**
 * The server is polled every second, and is considered unresponsive after this long without a reply. The time since its last reply is then
 * reported as lag, instead of `0.0 s behind`.
 */
const silentMsMin = 3_000;
/** If the cluster rejects more keys than this, the replication position is no longer saved, and a restart needs a full sync. */
const refusedMax = 1_000;
/** The server is assumed to have lost data if, after a reconnect, its key count is below this fraction of the previous count. */
const keptShareMin = 0.5;
const allDatabases = Array.from({ length: databaseCount }, (_, index) => index);

export interface FollowOptions extends NodeOptions {
  readonly server: RedisServer;
  readonly task: LongTask;
  /** The folder in which the snapshot is kept until it is loaded into the cluster. */
  readonly folder: string;
  /** Whether to delete keys from the cluster if they do not exist on the server. */
  readonly deletes: boolean;
  /** Whether to continue even if that may destroy data that exists only in the cluster (`--accept-loss`). */
  readonly acceptsLoss?: boolean;
}

export interface FollowResult {
  readonly copied: number;
  /** The keys that the cluster rejected, each with the reason. They are missing or out of date in the cluster. */
  readonly refused: ReadonlyMap<string, string>;
  /** The number of keys that exist only in the cluster, in the databases that were searched. */
  readonly extra: number;
  /** Keys that were copied but are now missing from the cluster. Only a sample of keys is checked. */
  readonly lost: readonly string[];
  /** Whether all changes received from the server have been copied. */
  readonly isWhole: boolean;
  /** How long the server has been unresponsive; 0 if it is responding. */
  readonly silentMs: number;
}

/** Replicates until the task is interrupted. Throws `CommandFailure` on an error that is not retryable. */
export async function follow(options: FollowOptions): Promise<FollowResult> {
  using server = new DatabaseClients(options.server);
  using node = await NodeClients.open(options);
  return await new Follower(options, { server, node }).run();
}

/** How far the server's clock and the cluster's clock are ahead of the local clock. */
interface Clocks {
  readonly serverAheadMs: number;
  readonly clusterAheadMs: number;
}

/**
 * Converts an expiry time from the server's clock to the cluster's clock. Returns 0 for no expiry, and undefined if the time has passed.
 */
export function expiryInCluster(expiresAtMs: number, clocks: Clocks, nowMs: number): number | undefined {
  if (expiresAtMs === 0) return 0;
  const hereMs = expiresAtMs - clocks.serverAheadMs;
  return hereMs <= nowMs ? undefined : hereMs + clocks.clusterAheadMs;
}

interface Clients {
  readonly server: DatabaseClients;
  readonly node: NodeClients;
}

class Follower {
  readonly #options: FollowOptions;
  readonly #clients: Clients;
  /** The name of the server in messages. */
  readonly #name: string;
  readonly #source: KeySource;
  readonly #saved: SavedPlace;
  readonly #extra: ExtraKeys;
  readonly #copier: Copier;
  readonly #over = new AbortController();
  /** The position up to which the replication stream has been read. */
  #place: FollowedPlace = { id: '', offset: 0, database: 0 };
  /**
   * The position reached by an earlier run or connection. Until the initial sync is complete, each connection tries to resume from here.
   */
  #former: FollowedPlace | undefined;
  /** The sampled keys that were missing from the cluster when the saved position was read. Undefined before that read. */
  #missing: readonly RedisKey[] | undefined;
  #settled = new SettledChanges();
  /** Whether the initial sync is complete: the snapshot was loaded, or replication resumed from a saved position. */
  #isLoaded = false;
  /** The current replication connection. */
  #replication: Replication | undefined;
  #reading: Promise<void> = Promise.resolve();
  #loading: Promise<void> = Promise.resolve();
  #catchingUp: Promise<void> | undefined;
  #saving: Promise<void> = Promise.resolve();
  #canSave = true;
  #wasReached = false;
  /** The last time at which the follower was caught up with the server. */
  #heardAtMs = 0;
  /** The server's key count at `#heardAtMs`. */
  #serverKeys = 0;
  #trouble = '';

  constructor(options: FollowOptions, clients: Clients) {
    const { deletes, acceptsLoss = false } = options;
    const { server, node } = clients;
    this.#options = options;
    this.#clients = clients;
    this.#name = formatAddress(options.server.address);
    this.#source = new KeySource(server, () => Date.now() + node.clockAheadMs);
    this.#saved = new SavedPlace(node, options.server.address);
    const common = { source: this.#source, node, deletes };
    this.#extra = new ExtraKeys({ ...common, name: this.#name, acceptsLoss });
    this.#copier = new Copier({
      ...{ ...common, server, extra: this.#extra },
      caughtUp: () => this.#caughtUp(),
      onTrouble: (error) => this.#tellTrouble(error),
    });
  }

  async run(): Promise<FollowResult> {
    const copier = this.#copier;
    const copying = copier.run();
    const working = Promise.race([copying, this.#keepPlace(), this.#listenAgain()]);
    working.catch(() => undefined);
    try {
      await Promise.race([working, this.#untilInterrupted()]);
      const isWhole = (await Promise.race([working, this.#finish()])) === true;
      const silentMs = this.#silentMs;
      const lost = isWhole && silentMs === 0 ? await Promise.race([working, this.#lostKeys()]) : [];
      this.#over.abort();
      copier.stop();
      await Promise.all([copying, this.#saving, this.#loading.catch(() => undefined)]);
      if (this.#isLoaded) await this.#savePlace(true);
      const refused = new Map([...copier.refused].map(([name, reason]) => [shownNameOf(name), reason]));
      return {
        copied: copier.copied,
        refused,
        extra: this.#extra.count,
        lost: (lost ?? []).map(shownKeyOf),
        isWhole,
        silentMs,
      };
    } finally {
      this.#over.abort();
      copier.stop();
    }
  }

  async #untilInterrupted(): Promise<void> {
    while (!this.#options.task.isInterrupted && !this.#over.signal.aborted) {
      this.#show();
      await sleep(pauseMs);
    }
  }

  /**
   * Waits until the changes received so far have been copied. Returns false if the initial sync is incomplete or the connection is lost.
   */
  async #finish(): Promise<boolean> {
    if (!this.#isLoaded) return false;
    if (this.#silentMs === 0)
      await Promise.race([this.#hear(), sleep(silentMsMin, undefined, { ref: false })]);
    const end = this.#place.offset;
    const copier = this.#copier;
    while ((copier.oldest?.since.offset ?? end) < end) {
      if (copier.failure instanceof ConnectionLost) return false;
      await sleep(pauseMs);
    }
    return true;
  }

  /** Samples keys and returns any that the cluster has lost, for example in a flush. The replication stream cannot reveal such a loss. */
  async #lostKeys(): Promise<readonly RedisKey[]> {
    const copier = this.#copier;
    const lostOf = async (keys: readonly RedisKey[]): Promise<readonly RedisKey[]> => {
      await this.#caughtUp();
      const copied = keys.filter((key) => !copier.isPending(key) && !copier.refused.has(nameOfKey(key)));
      const { missing } = await this.#saved.changesOf(copied);
      const gone = new Set(await this.#source.missing(missing));
      return missing.filter((key) => !gone.has(key));
    };
    try {
      // Check twice, because a key that clients keep creating and deleting may appear lost in a single check.
      return await lostOf(await lostOf(await this.#someKeys()));
    } catch (error) {
      // The server may have been shut down after its last change. The check is then skipped.
      if (error instanceof ConnectionLost) return [];
      throw error;
    }
  }

  /** Follows the server, and reconnects whenever the connection is lost. */
  async #listenAgain(): Promise<void> {
    for (
      let retryMs = retryMsMin;
      ;
      retryMs = this.#isLoaded ? retryMsMin : Math.min(2 * retryMs, retryMsMax)
    ) {
      try {
        await this.#listen();
      } catch (error) {
        if (this.#over.signal.aborted) return await new Promise(() => undefined);
        // If the server was never reached, the address is probably wrong, so do not retry.
        const mayPass = error instanceof ServerBusy || (error instanceof ConnectionLost && this.#wasReached);
        if (!mayPass) throw error;
        this.#tellTrouble(error);
        await sleep(retryMs);
      }
    }
  }

  /** Connects to the server, resumes replication or runs a full sync, and then reads changes until the connection is lost. */
  async #listen(): Promise<void> {
    if (this.#missing === undefined) await this.#readPlace();
    const place = this.#isLoaded ? this.#place : this.#former;
    using replication = await Replication.open(this.#options.server, place, this.#over.signal);
    this.#wasReached = true;
    if (place !== undefined && replication.isContinued) {
      this.#clients.server.keepTo(replication.state.run);
      this.#beginReading(replication, place.database);
      if (!this.#isLoaded && !(await this.#goOn(place))) return;
    } else {
      this.#loading = this.#beginAnew(replication);
      await this.#loading;
    }
    await this.#reading;
  }

  /**
   * Reads the position that a previous run saved. The position is valid only if no other client has written the replicated keys since then.
   */
  async #readPlace(): Promise<void> {
    const place = await this.#saved.read();
    const sample = place === undefined ? [] : await this.#someKeys();
    const { missing, written } = await this.#saved.changesOf(sample, place);
    const [first] = written;
    if (first !== undefined && this.#options.acceptsLoss !== true) {
      throw new LossUnconfirmed(
        `Other clients have written keys such as ${shownKeyOf(first)} since the cluster last replicated from ${this.#name}. ` +
          'A full sync would overwrite those writes.',
      );
    }
    if (first === undefined) this.#former = place;
    this.#settled = new SettledChanges(place?.settled);
    this.#serverKeys = place?.keys ?? 0;
    this.#missing = missing;
  }

  /** Returns a sample of keys from each database of the server. For a small database, the sample is all of its keys. */
  async #someKeys(): Promise<readonly RedisKey[]> {
    const found: RedisKey[] = [];
    for (const database of (await this.#source.sizes()).keys())
      for await (const keys of keysInServer(this.#clients.server, database)) {
        found.push(...keys);
        if (keys.length > 0) break;
      }
    return found;
  }

  /** Resumes from a saved position. Returns false if the cluster has lost keys that had already been copied. */
  async #goOn({ refused = [], hasExtra = false }: FollowedPlace): Promise<boolean> {
    const copier = this.#copier;
    await this.#caughtUp();
    // A missing key does not count as lost if it is queued for copying, or if the cluster rejected it.
    const lost = (this.#missing ?? []).filter(
      (key) => !copier.isPending(key) && !refused.includes(nameOfKey(key)),
    );
    if ((await this.#source.missing(lost)).length < lost.length) {
      printDiagnostic('The cluster is missing keys that were already copied: starting a full sync.');
      this.#former = undefined;
      return false;
    }
    printDiagnostic('Resuming from the saved position.');
    for (const name of refused) copier.pending.add(keyOfName(name), this.#place);
    if (hasExtra) copier.doubt(allDatabases, { isChanged: false, since: this.#place });
    this.#beginCopying();
    return true;
  }

  /** Runs a full sync: loads the server's snapshot, and meanwhile reads the changes that follow it. */
  async #beginAnew(replication: Replication): Promise<void> {
    const copier = this.#copier;
    await copier.pause();
    if (this.#isLoaded) this.#former = this.#copiedPlace;
    const former = this.#former;
    if (former !== undefined) {
      printDiagnostic('The server no longer has all changes since the saved position: starting a full sync.');
      await this.#checkHistory(former, replication.state);
      await this.#checkKeyCount(former, replication.state);
    }
    this.#isLoaded = false;
    this.#clients.server.keepTo(replication.state.run);
    await using snapshot = await ReceivedSnapshot.receive(replication, this.#options);
    copier.clear();
    const start = { ...replication.place, database: 0 };
    this.#beginReading(replication, start.database);
    const unreadBytes = former?.id === start.id ? start.offset - former.offset : 0;
    const extra = await this.#extra.find(new Set(allDatabases), {
      unreadBytes,
      isFirst: former === undefined,
    });
    // The full sync is about to modify the cluster, which invalidates the saved position.
    this.#former = undefined;
    await this.#saved.delete();
    this.#settled = new SettledChanges();
    this.#serverKeys = keyCountOf(replication.state.keys);
    for (const key of extra) copier.pending.add(key, start);
    await this.#load(snapshot);
    if (this.#options.task.isInterrupted) return;
    printDiagnostic(`Loaded the snapshot into the cluster (${copier.copied} keys). Now following changes.`);
    this.#beginCopying();
  }

  /** Throws `LossUnconfirmed` if the server was rolled back, since a sync would overwrite newer values in the cluster. */
  async #checkHistory(
    former: FollowedPlace,
    { run, histories, hasSnapshotOnly }: ServerState,
  ): Promise<void> {
    const { id, wasSetBack = this.#isLoaded && run !== this.#clients.server.run } = former;
    // If the server restarted from a snapshot without this replication id, that snapshot predates the whole stream. Treat it as offset 0.
    const reached = histories.get(id) ?? (wasSetBack && hasSnapshotOnly ? 0 : Infinity);
    const settled = this.#settled.offsetAt(performance.now());
    if (settled <= reached || this.#options.acceptsLoss === true) return;
    // Record the rollback, so that the next run detects it too.
    await this.#saved.write({ ...former, settled, wasSetBack: true });
    throw new LossUnconfirmed(
      `${this.#name} was rolled back, perhaps to an old snapshot: it lacks the last ${formatBytes(settled - reached)} of changes, which the cluster has.`,
    );
  }

  /**
   * Throws `LossUnconfirmed` if the server's key count has dropped sharply. If the server restarted empty, its counters and lists start
   * from scratch, and would overwrite the only remaining copies in the cluster. With `deletes`, the search for extra keys (extra-keys.ts)
   * detects this case instead. Without `deletes`, extra keys prove nothing, because the cluster may have keys of its own.
   */
  async #checkKeyCount(former: FollowedPlace, { keys, histories }: ServerState): Promise<void> {
    const { deletes, acceptsLoss = false } = this.#options;
    const [had, has] = [this.#serverKeys, keyCountOf(keys)];
    if (deletes || acceptsLoss || histories.has(former.id) || has >= had * keptShareMin) return;
    // Save the previous key count, so that the next run detects the loss too.
    await this.#saved.write({ ...former, keys: had });
    throw new LossUnconfirmed(
      `${this.#name} may have lost data: it has ${has} keys after reconnecting, but had ${had} before.`,
    );
  }

  async #load(snapshot: ReceivedSnapshot): Promise<void> {
    const { task } = this.#options;
    const { server, node } = this.#clients;
    const clocks = { serverAheadMs: await server.aheadMs(), clusterAheadMs: node.clockAheadMs };
    for (let from: number | undefined = 1; from !== undefined && !task.isInterrupted;) {
      const { counts, next, failure } = await importKeys({
        client: node.client,
        task,
        from,
        skips: true,
        overwrites: false,
        entries: this.#entriesOf(new PulledBytes(snapshot.chunks()), clocks),
        share: () => snapshot.share,
        onFault: (name, reason) => this.#copier.refuse(name, reason),
      });
      this.#copier.copied += counts.written;
      from = next;
      if (failure !== undefined) await this.#copier.recover(failure);
    }
  }

  /**
   * Yields the snapshot's entries. A key that has expired since the snapshot was taken is not yielded. It is queued to be copied from the
   * server, which deletes any older value in the cluster.
   */
  async *#entriesOf(bytes: PulledBytes, clocks: Clocks): AsyncGenerator<ImportEntry> {
    const { pending } = this.#copier;
    let number = 0;
    try {
      for await (const entry of snapshotEntries(bytes)) {
        number++;
        if ('code' in entry) {
          pending.add(libraries, this.#place);
          continue;
        }
        const expiresAtMs = expiryInCluster(entry.expiresAtMs, clocks, Date.now());
        if (expiresAtMs === undefined) pending.add(entry, this.#place);
        else {
          const timed = { ...entry, expiresAtMs };
          yield { ...entryOfImport(timed, number, this.#clients.node.sender), name: () => nameOfKey(entry) };
        }
      }
    } catch (error) {
      if (!(error instanceof CommandFailure)) throw error;
      printDiagnostic(`${error.message} Falling back to copying each key from the server.`);
      this.#copier.doubt(allDatabases, { isChanged: true, since: this.#place });
    }
  }

  #beginCopying(): void {
    this.#missing = [];
    [this.#isLoaded, this.#copier.isPaused, this.#heardAtMs] = [true, false, performance.now()];
  }

  #beginReading(replication: Replication, database: number): void {
    this.#replication = replication;
    this.#place = { ...replication.place, database };
    this.#reading = this.#read(replication).finally(() => {
      if (this.#replication === replication) this.#replication = undefined;
    });
    // Avoid an unhandled rejection. Code that awaits `#reading` still gets the error.
    this.#reading.catch(() => undefined);
  }

  async #read(replication: Replication): Promise<void> {
    const copier = this.#copier;
    const changes = await ChangedKeys.of(this.#clients.server, this.#place.database);
    for (;;) {
      const { words, place } = await replication.next();
      const changed = await changes.by(words);
      // A newer connection has replaced this one.
      if (this.#replication !== replication) return;
      const since = this.#place;
      if (changed === 'libraries') copier.pending.add(libraries, since);
      else if ('databases' in changed) copier.doubt(changed.databases, { isChanged: true, since });
      else for (const key of changed.keys) copier.pending.add(key, since, changed.elements);
      this.#place = { ...place, database: changes.database };
      if (changed === 'libraries' || 'databases' in changed || changed.keys.length > 0)
        this.#settled.note(place.offset, performance.now());
    }
  }

  /** Resolves once the follower has read every change that the server made before the call. */
  #caughtUp(): Promise<void> {
    return (this.#catchingUp ??= this.#catchUp());
  }

  async #catchUp(): Promise<void> {
    // Wait one tick, so that concurrent callers share a single `INFO` request.
    await nextTurn();
    this.#catchingUp = undefined;
    const client = await this.#clients.server.in(0);
    const { offset } = stateIn(String(await client.ask('INFO', 'replication')));
    while (this.#place.offset < offset) {
      if (this.#replication === undefined)
        throw new ConnectionLost(`${this.#name} has closed the connection.`);
      await sleep(1);
    }
  }

  async #hear(): Promise<void> {
    const atMs = performance.now();
    try {
      await this.#caughtUp();
      this.#heardAtMs = atMs;
      this.#serverKeys = keyCountOf(await this.#source.sizes());
    } catch (error) {
      if (!(error instanceof CommandFailure)) throw error;
    }
  }

  get #silentMs(): number {
    const silentMs = performance.now() - this.#heardAtMs;
    return silentMs < silentMsMin ? 0 : silentMs;
  }

  /** The position up to which all changes have been copied to the cluster. */
  get #copiedPlace(): FollowedPlace {
    const { id, offset, database } = this.#place;
    return { id, offset, database, ...this.#copier.oldest?.since };
  }

  async #keepPlace(): Promise<void> {
    for (;;) {
      await sleep(saveEveryMs, undefined, { ref: false });
      if (this.#over.signal.aborted) return await new Promise(() => undefined);
      if (!this.#isLoaded) continue;
      this.#saving = this.#savePlace(false);
      await this.#saving;
      await this.#hear();
    }
  }

  async #savePlace(isEnd: boolean): Promise<void> {
    if (!this.#canSave) return;
    const refused = [...this.#copier.refused.keys()];
    const settled = this.#settled.offsetAt(performance.now());
    const place = {
      ...this.#copiedPlace,
      settled,
      keys: this.#serverKeys,
      refused,
      hasExtra: this.#extra.count > 0,
      isEnd,
    };
    try {
      if (refused.length > refusedMax) throw new KeyRefused(`${refused.length} keys were refused`);
      await this.#saved.write(place);
    } catch (error) {
      if (error instanceof KeyRefused) {
        printDiagnostic(
          `The replication position can't be saved, so a restart will need a full sync: ${error.message}`,
        );
        this.#canSave = false;
      }
    }
  }

  /** Prints an error, unless it is the same as the previous error. */
  #tellTrouble({ message }: Error): void {
    if (message !== this.#trouble) printDiagnostic(`${message} Trying again.`);
    this.#trouble = message;
  }

  #show(): void {
    if (!this.#isLoaded) return;
    this.#options.task.show(() => {
      const { oldest, copied } = this.#copier;
      const waitingMs = oldest === undefined ? 0 : performance.now() - oldest.sinceMs;
      const silentMs = this.#silentMs;
      const reason = silentMs > waitingMs ? ', waiting for the server' : '';
      return `${(Math.max(waitingMs, silentMs) / 1000).toFixed(1)} s behind${reason}, ${copied} keys copied`;
    });
  }
}
