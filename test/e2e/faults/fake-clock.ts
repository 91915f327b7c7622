/**
 * An adjustable wall clock for a real process. It preloads libfaketime (Wolfgang Hommel), which reads an offset from a file and adds it to
 * the system time. The monotonic clock is unaffected, just as when an operator sets the clock.
 */

import { existsSync, readdirSync, writeFileSync } from 'node:fs';

const libraryFolder = '/usr/lib';
/** The variant of the library for multithreaded processes. */
const libraryName = 'faketime/libfaketimeMT.so.1';

export class FakeClock {
  readonly #path: string;
  readonly #library: string;

  /** `path` is the file that holds the offset. Each clock needs its own file. */
  constructor(path: string, library: string) {
    this.#path = path;
    this.#library = library;
    this.set(0);
  }

  /** Sets the offset from the system clock, effective the next time the process reads the time. A negative offset sets the clock back. */
  set(offsetMs: number): void {
    writeFileSync(this.#path, `${offsetMs < 0 ? '-' : '+'}${(Math.abs(offsetMs) / 1000).toFixed(3)}\n`);
  }

  /** The environment for a process that should use this clock. */
  get environment(): Readonly<Record<string, string>> {
    return {
      LD_PRELOAD: this.#library,
      FAKETIME_TIMESTAMP_FILE: this.#path,
      FAKETIME_DONT_FAKE_MONOTONIC: '1',
      FAKETIME_NO_CACHE: '1',
    };
  }
}

/** The path of libfaketime; undefined if it is not installed. */
export function fakeClockLibrary(): string | undefined {
  if (process.platform !== 'linux') return undefined;
  const folders = readdirSync(libraryFolder).filter((name) => name.includes('linux-gnu'));
  return ['', ...folders]
    .map((name) => `${libraryFolder}/${name}/${libraryName}`)
    .find((path) => existsSync(path));
}
