/** Runs the benchmark suite: starts the servers, checks their replies, and measures each section in turn. */

import { availableParallelism } from 'node:os';

import { ProcessRegistry } from '../../test/support/servers/server-process.ts';
import { awaitAllStarts, warmUp, type Bench } from './bench.ts';
import { checkContestant } from './check-contestant.ts';
import {
  serverSpecs,
  describeRunningServer,
  missingReason,
  readVersion,
  type Contestant,
  type ServerSpec,
  type RunningContestant,
} from './contestants.ts';
import { LoaderPool } from './loader-pool.ts';
import { describeCommit, describeMachine } from '../../test/support/figures/machine.ts';
import type { Options } from './options.ts';
import { resultsFormat, type Results } from './results.ts';
import { sections, sectionServers } from './sections/all.ts';

const loadersMax = 4;

export class Suite {
  readonly #options: Options;
  readonly #say: (line: string) => void;
  readonly #contestants: RunningContestant[] = [];
  readonly #skipped: Results['skipped'] = [];
  /** Tracks everything that the suite starts, so that `stop` leaves no process running, even after a failure. */
  readonly #started = new ProcessRegistry();

  constructor(options: Options, say: (line: string) => void) {
    this.#options = options;
    this.#say = say;
  }

  /** Yields the results of each section as soon as it is measured. */
  async *measure(): AsyncGenerator<Results> {
    const { profile } = this.#options;
    const machine = describeMachine();
    const share = Math.min(loadersMax, Math.floor(availableParallelism() / 2));
    const count = this.#options.loaders ?? Math.max(1, share);
    const loaders = await this.#started.start(() => Promise.resolve(new LoaderPool(count)));
    await this.#startAll();
    const bench: Bench = {
      profile,
      contestants: this.#contestants,
      loaders,
      say: this.#say,
      canRun: (contestant) => this.#isWanted(contestant) && missingReason(contestant.program) === undefined,
      start: (start) => this.#started.start(start),
    };
    for (const contestant of this.#contestants) await warmUp(bench, contestant);
    for (const name of this.#options.sections) {
      this.#say(`\n${name}`);
      const measuredAt = new Date().toISOString();
      const { points, settings } = await sections[name](bench);
      const measured = new Set(points.map(({ server }) => server));
      const servers = [...this.#contestants, ...(sectionServers[name] ?? [])]
        .filter(({ id }) => measured.has(id))
        .map((contestant) => describe(contestant));
      const section = {
        measuredAt,
        commit: describeCommit(),
        profile: profile.name,
        settings: {
          ...settings,
          rounds: String(points[0]?.runs.length ?? 0),
          'repeats of disturbed runs': String(profile.repeats),
          'load generators': String(loaders.count),
        },
        points,
      };
      yield {
        format: resultsFormat,
        machine,
        servers,
        skipped: this.#skipped,
        sections: { [name]: section },
      };
    }
  }

  async stop(): Promise<void> {
    await this.#started.stop();
  }

  /** Starts the servers that can run, prints a notice for the others, and throws if a server replies incorrectly. */
  async #startAll(): Promise<void> {
    const { urls, pids } = this.#options;
    const starting: Promise<RunningContestant[]>[] = [];
    for (const entry of urls.length === 0
      ? serverSpecs
      : [...serverSpecs, describeRunningServer(urls, pids)]) {
      const wanted = entry.contestants.filter((contestant) => this.#isWanted(contestant));
      if (wanted.length === 0) continue;
      const missing = wanted.flatMap(({ name, program }) => {
        const reason = missingReason(program);
        return reason === undefined ? [] : [{ name, reason }];
      });
      for (const { name, reason } of missing) this.#say(`SKIPPED: ${name}: ${reason}`);
      this.#skipped.push(...missing);
      if (missing.length === 0) starting.push(this.#startEntry(entry, wanted));
    }
    for (const contestant of (await awaitAllStarts(starting)).flat()) await this.#admit(contestant);
    if (this.#contestants.length === 0) throw new Error('no server to measure');
  }

  async #startEntry(entry: ServerSpec, wanted: readonly Contestant[]): Promise<RunningContestant[]> {
    const server = await this.#started.start(() => entry.start());
    return wanted.map((contestant) => ({ ...contestant, server }));
  }

  async #admit(contestant: RunningContestant): Promise<void> {
    const problems = await checkContestant(contestant);
    if (problems.length > 0) throw new Error(`wrong answers, nothing is measured:\n${problems.join('\n')}`);
    this.#say(`${contestant.name}: answers are right`);
    this.#contestants.push(contestant);
  }

  #isWanted({ program }: Contestant): boolean {
    return this.#options.programs.has(program);
  }
}

function describe({ id, name, about, program }: Contestant): Results['servers'][number] {
  return { id, name, about, version: readVersion(program) ?? '' };
}
