/** The props shared by the editors of all value types. */

import type { KeyInfoPage } from '../src/api/console-schemas.ts';

export type ValueMetadata = KeyInfoPage['keys'][number] & {
  /** The media type for a new text value. */
  readonly newType?: string | undefined;
};

export interface EditorProps {
  readonly name: string;
  readonly metadata: ValueMetadata;
  /** An opaque string that changes whenever the key is modified. */
  readonly version: string;
  readonly canWrite: boolean;
  /** Reads the key's metadata again, and resolves once it is shown. */
  readonly onSaved: () => Promise<void>;
}
