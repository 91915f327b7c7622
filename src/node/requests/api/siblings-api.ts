/** The interface through which the frontends read and write keys that keep concurrent values as siblings. */

import type { Dot } from '../../../core/record/dot.ts';
import type { SiblingKeys } from '../../../core/siblings/sibling-keys.ts';
import type { Sibling } from '../../../core/siblings/sibling-state.ts';
import type {
  ClientWrite,
  PutRequest,
  ReadOutcome,
  RequestOptions,
  WriteOutcome,
} from './request-outcomes.ts';

export type SiblingsOutcome =
  | {
      readonly kind: 'found';
      /** The unexpired siblings, oldest first. Never empty. */
      readonly siblings: readonly Sibling[];
      /** The causal context. A write that includes this context replaces exactly these siblings. */
      readonly context: string;
      /**
       * True if the only sibling is a large collection that was written before siblings were enabled for the key. Only an ordinary read
       * returns its full contents.
       */
      readonly isLarge: boolean;
      readonly answered: number;
      readonly required: number;
    }
  | {
      readonly kind: 'missing';
      /** The causal context, if the key has expired siblings. Unless a write replaces them, a delayed expiry update can extend them. */
      readonly context?: string;
      readonly answered: number;
      readonly required: number;
    }
  | Extract<ReadOutcome, { readonly kind: 'unavailable' }>;

/** The outcome of a sibling write, with the causal context for the same client's next write. */
export type SiblingWriteOutcome = WriteOutcome & { readonly context?: string };

type SiblingOptions = Omit<RequestOptions, 'context' | 'originalVersion' | 'onDotAssigned'>;

export interface SiblingsApi<Writer extends Partial<ClientWrite> = ClientWrite> {
  /** The keys that keep siblings. Use this interface for these keys, and ordinary reads and writes for all other keys. */
  readonly keys: SiblingKeys;
  read(request: SiblingOptions & { readonly key: Uint8Array }): Promise<SiblingsOutcome>;
  /** Replaces the siblings that the context covers. All other siblings are kept alongside the new value. */
  write(
    request: Writer &
      SiblingOptions &
      Omit<PutRequest, keyof RequestOptions> & { readonly context?: string | undefined },
  ): Promise<SiblingWriteOutcome>;
  /**
   * Sets the expiry of the siblings with the given dots, which must be sorted. It has no effect on a sibling that is deleted or replaced,
   * whether before or after this write.
   */
  updateExpiry(
    request: Writer &
      SiblingOptions & {
        readonly key: Uint8Array;
        readonly dots: readonly Dot[];
        readonly expiresAtMs: number;
      },
  ): Promise<WriteOutcome>;
  /** Deletes the siblings that the context covers. Without a context, reads the key first and deletes the siblings that it finds. */
  delete(
    request: Writer & SiblingOptions & { readonly key: Uint8Array; readonly context?: string | undefined },
  ): Promise<SiblingWriteOutcome>;
}
