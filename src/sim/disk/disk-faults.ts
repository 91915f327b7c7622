/** Fault injection for a simulated disk: which upcoming operations fail, and with which errors. */

import { StoreError, type ErrorCode } from '../../core/errors.ts';

export type DiskOperation =
  | 'lock'
  | 'makeDirectory'
  | 'list'
  | 'open'
  | 'size'
  | 'read'
  | 'write'
  | 'sync'
  | 'truncate'
  | 'close'
  | 'rename'
  | 'link'
  | 'remove'
  | 'syncDirectory';

export interface PlannedFault {
  readonly operation: DiskOperation;
  /** If set, the fault applies only to paths that contain this substring. */
  readonly pathIncludes?: string;
  /** If set, the fault applies only while this function returns true. */
  readonly onlyWhile?: () => boolean;
  /** How many operations fail; 1 by default. With `Infinity` the disk stays broken. */
  readonly times?: number;
  /** The error code; by default the `DISK_…_FAILED` code that matches the operation. */
  readonly code?: ErrorCode;
  /** How many bytes of a failing write still reach the file; 0 by default. */
  readonly bytesWritten?: number;
}

/** Thrown by a `beforeOperation` hook to cut the power before that operation. */
export class SimulatedCrash extends Error {
  constructor() {
    super('simulated crash');
    this.name = 'SimulatedCrash';
  }
}

export interface InjectedFailure {
  readonly error: StoreError;
  readonly bytesWritten: number;
}

export class DiskFaults {
  readonly #pendingFaults: { readonly fault: PlannedFault; remaining: number }[] = [];

  /** Schedules a fault; the returned function cancels it. */
  failNext(fault: PlannedFault): () => void {
    const entry = { fault, remaining: fault.times ?? 1 };
    this.#pendingFaults.push(entry);
    return () => {
      entry.remaining = 0;
    };
  }

  clear(): void {
    this.#pendingFaults.length = 0;
  }

  /** Returns the failure to inject into this operation, if any, and decrements that fault's remaining count. */
  takeFailure(operation: DiskOperation, path: string): InjectedFailure | undefined {
    for (const [index, entry] of this.#pendingFaults.entries()) {
      const { fault } = entry;
      if (entry.remaining <= 0 || fault.operation !== operation) continue;
      if (fault.pathIncludes !== undefined && !path.includes(fault.pathIncludes)) continue;
      if (fault.onlyWhile !== undefined && !fault.onlyWhile()) continue;
      entry.remaining -= 1;
      if (entry.remaining === 0) this.#pendingFaults.splice(index, 1);
      const error = new StoreError(
        fault.code ?? defaultErrorCode(operation),
        `${operation} ${path}: injected fault`,
      );
      return { error, bytesWritten: fault.bytesWritten ?? 0 };
    }
    return undefined;
  }
}

export function defaultErrorCode(operation: DiskOperation): ErrorCode {
  switch (operation) {
    case 'read':
    case 'size':
    case 'list':
    case 'open':
      return 'DISK_READ_FAILED';
    case 'sync':
    case 'syncDirectory':
      return 'DISK_SYNC_FAILED';
    default:
      return 'DISK_WRITE_FAILED';
  }
}
