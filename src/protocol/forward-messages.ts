/**
 * RPCs that forward a client's request to the home region of its keys (replica/regions/home-requests.ts). They are valid in every
 * configuration epoch, and are exchanged only between linked regions.
 *
 *   48 forward      u32 timeout ms · u32 number · u8 length of the service · service · content
 *   49 forward-end  u32 number
 *  176 forwarded    content
 *
 * The content is in a format that only the frontends at both ends know.
 */

import { shortText, uint32, type Field } from '../core/fields.ts';
import { formsOf, timeoutMs } from './message-form.ts';

export interface ForwardRequest {
  readonly kind: 'forward';
  readonly timeoutMs: number;
  /** Counts the requests of the sender to this receiver, from 1 in each incarnation. A repeated number is ignored. */
  readonly number: number;
  /** The frontend that reads the content. */
  readonly service: string;
  readonly content: Uint8Array;
}

/** Reports that the client of a request has disconnected. */
export interface ForwardEnd {
  readonly kind: 'forward-end';
  readonly number: number;
}

export interface ForwardedReply {
  readonly kind: 'forwarded';
  /** Empty if the request failed in transit. */
  readonly content: Uint8Array;
}

/** The rest of the frame. */
const content: Field<Uint8Array> = {
  bytes: ({ length }) => length,
  write: (writer, value) => writer.bytes(value),
  read: (reader) => reader.bytes(reader.restBytes),
};

export const forwardRequests = formsOf<ForwardRequest | ForwardEnd>({
  forward: [48, { timeoutMs, number: uint32, service: shortText, content }],
  'forward-end': [49, { number: uint32 }],
});

export const forwardReplies = formsOf<ForwardedReply>({ forwarded: [176, { content }] });
