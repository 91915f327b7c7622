/**
 * A module for `--import`. It makes the process see a memory limit of `PROBE_MEMORY_MIB`, and writes V8's heap limit to a file in
 * `PROBE_FOLDER` that is named after the pid.
 */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { getHeapStatistics } from 'node:v8';

process.constrainedMemory = () => Number(process.env['PROBE_MEMORY_MIB']) * 2 ** 20;
writeFileSync(
  join(process.env['PROBE_FOLDER'] ?? '', `${process.pid}.limit`),
  String(getHeapStatistics().heap_size_limit),
);
