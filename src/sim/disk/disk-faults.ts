/** The planned faults of a simulated disk: the operations that fail next, and their errors. */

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
  /** Only for paths that contain this text. */
  readonly pathIncludes?: string;
  /** Only while this returns true. */
  readonly onlyWhile?: () => boolean;
  /** How many operations fail; 1 by default. With `Infinity` the disk stays broken. */
  readonly times?: number;
  /** The operation's own `DISK_…_FAILED` by default. */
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
  readonly #planned: { readonly fault: PlannedFault; left: number }[] = [];

  /** Plans a failure; the returned function cancels it. */
  failNext(fault: PlannedFault): () => void {
    const entry = { fault, left: fault.times ?? 1 };
    this.#planned.push(entry);
    return () => {
      entry.left = 0;
    };
  }

  clear(): void {
    this.#planned.length = 0;
  }

  /** Uses up and returns the failure that is due for this operation, if any. */
  take(operation: DiskOperation, path: string): InjectedFailure | undefined {
    for (const [index, entry] of this.#planned.entries()) {
      const { fault } = entry;
      if (entry.left <= 0 || fault.operation !== operation) continue;
      if (fault.pathIncludes !== undefined && !path.includes(fault.pathIncludes)) continue;
      if (fault.onlyWhile !== undefined && !fault.onlyWhile()) continue;
      entry.left -= 1;
      if (entry.left === 0) this.#planned.splice(index, 1);
      const error = new StoreError(
        fault.code ?? failureCodeOf(operation),
        `${operation} ${path}: injected fault`,
      );
      return { error, bytesWritten: fault.bytesWritten ?? 0 };
    }
    return undefined;
  }
}

/** The error code of a failed operation. */
export function failureCodeOf(operation: DiskOperation): ErrorCode {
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
