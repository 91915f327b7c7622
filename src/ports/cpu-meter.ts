/** The interface through which a node learns how hard its own process works, so that it can tell its peers that it is loaded, not sick. */

/** Totals since the start of the process, in milliseconds. Only differences between readings are meaningful. */
export interface CpuReading {
  /** The CPU time of all threads. */
  readonly cpuMs: number;
  /** The time for which the event loop was not waiting for events. Includes the time for which it waited for a CPU. */
  readonly activeMs: number;
  /** The total length of the gaps of about 200 ms or more in which the event loop handled no event, whatever their cause. */
  readonly blockedMs: number;
}

export interface CpuMeter {
  read(): CpuReading;
}
