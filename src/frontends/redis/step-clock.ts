/**
 * The clocks that decide when a script or transaction pauses, and when it is stopped. They measure work inside one turn of
 * the event loop, which takes no virtual time, so the simulator stops them (sim/kernel/alarm.ts).
 */

export const stepClock = {
  /** Milliseconds on a clock that never jumps. */
  monotonicMs: (): number => performance.now(),
  /** Processor time of this thread, so that what other processes take from it does not count; on Node 20 and 22 that of all. */
  processorMs: (): number => {
    const { user, system } = Object.hasOwn(process, 'threadCpuUsage')
      ? process.threadCpuUsage()
      : process.cpuUsage();
    return (user + system) / 1_000;
  },
};
