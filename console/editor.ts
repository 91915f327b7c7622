/** The props shared by the editors of all value types. */

import type { AboutPage } from '../src/frontends/http/console/console-schemas.ts';

export type AboutValue = AboutPage['keys'][number] & {
  /** The media type for a new text value. */
  readonly newType?: string | undefined;
};

export interface EditorProps {
  readonly name: string;
  readonly about: AboutValue;
  /** An opaque string that changes whenever the key is modified. */
  readonly version: string;
  readonly mayWrite: boolean;
  readonly onSaved: () => void;
}
