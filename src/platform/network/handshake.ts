/**
 * The handshake of one connection, as a state machine without I/O. It consumes received bytes, and produces bytes to send and an outcome.
 *
 *   dialler                              acceptor
 *   preface, hello                 →
 *                                        (persists the dialler's incarnation)
 *                                  ←     preface, then hello or refusal
 *   (persists the acceptor's incarnation)
 *   welcome and frames, or refusal →
 *                                  ←     frames
 *
 * Each end validates the other's hello before the connection opens, so no frame is sent to a node that would refuse it. Each end also
 * persists the other's incarnation, which identifies one run of a node's process; `storage/node-files/known-peers.ts` explains why. While
 * one end is persisting, the other end sends nothing.
 */

import { StoreError } from '../../core/errors.ts';
import type { PeerInfo, PeerIdentity } from '../../ports/transport.ts';
import {
  encodeHello,
  encodePreface,
  encodeRefusal,
  encodeWelcome,
  HandshakeReader,
  type HandshakeMessage,
  type Hello,
  spokenVersions,
  type HandshakeRefusal,
  type SpokenVersions,
} from './handshake-codec.ts';
import {
  identityOf,
  introductionOf,
  introductionTo,
  judgeClusterId,
  judgeHello,
  type HandshakeContext,
} from './handshake-rules.ts';

export type HandshakeOutcome =
  | {
      readonly kind: 'open';
      readonly peer: PeerInfo;
      /** The negotiated protocol version. */
      readonly version: number;
      readonly rest: Uint8Array;
    }
  /** This end refused the connection, and has sent the refusal. */
  | { readonly kind: 'refused'; readonly refusal: HandshakeRefusal; readonly peer: PeerIdentity | undefined }
  /** The other end refused the connection. `refusal` holds its message, and `peer` is the identity that it claimed, if any. */
  | {
      readonly kind: 'refused-by-peer';
      readonly refusal: HandshakeRefusal;
      readonly peer: PeerIdentity | undefined;
    };

/** The handshake is paused while the peer's incarnation is persisted. The caller must wait for `done`, and then call `remembered`. */
export interface Remembering {
  readonly kind: 'remembering';
  readonly done: Promise<void>;
}

export class Handshake {
  readonly #context: HandshakeContext;
  readonly #send: (bytes: Uint8Array) => void;
  readonly #reader = new HandshakeReader();
  readonly #speaks: SpokenVersions;
  /** The negotiated protocol version: the highest that both ends support. */
  #version = 0;
  #peer: Hello | undefined;
  #hasSentPreface = false;
  #isRemembering = false;

  constructor(context: HandshakeContext, send: (bytes: Uint8Array) => void) {
    this.#context = context;
    this.#speaks = context.speaks?.() ?? spokenVersions;
    this.#send = send;
  }

  /** Starts the handshake. The dialler sends its hello; the acceptor only waits. */
  start(): void {
    const { refusal } = this.#context;
    if (refusal !== undefined) this.#say(encodeRefusal(refusal));
    else if (this.#isDialler) this.#introduce();
  }

  /** Processes received bytes. Returns undefined until the handshake pauses or its outcome is known. */
  push(chunk: Uint8Array): HandshakeOutcome | Remembering | undefined {
    this.#reader.push(chunk);
    return this.#isRemembering ? undefined : this.#readOn();
  }

  /** Resumes the handshake after the peer's incarnation has been persisted. */
  remembered(): HandshakeOutcome | Remembering | undefined {
    this.#isRemembering = false;
    const hello = this.#peer;
    if (hello === undefined) return undefined;
    // Validate the hello again, because a later incarnation of the same node may have connected in the meantime.
    const refusal = judgeHello(hello, this.#context);
    if (refusal !== undefined) return this.#refuse(refusal);
    return this.#letIn(hello) ?? this.#readOn();
  }

  #readOn(): HandshakeOutcome | Remembering | undefined {
    try {
      for (let message = this.#reader.next(); message !== undefined; message = this.#reader.next()) {
        const outcome = this.#onMessage(message);
        if (outcome !== undefined) return outcome;
      }
      return undefined;
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      return this.#refuse({ code: 'PROTOCOL_INVALID', message: error.message });
    }
  }

  get #peerIdentity(): PeerIdentity | undefined {
    return this.#peer === undefined ? undefined : identityOf(this.#peer);
  }

  get #isDialler(): boolean {
    return this.#context.dialled !== undefined;
  }

  #onMessage(message: HandshakeMessage): HandshakeOutcome | Remembering | undefined {
    switch (message.kind) {
      case 'preface':
        this.#version = Math.min(message.version, this.#speaks.latest);
        return this.#version < this.#speaks.oldest ? this.#refuseVersion(message.version) : undefined;
      case 'refusal':
        return { kind: 'refused-by-peer', refusal: message.refusal, peer: this.#peerIdentity };
      case 'hello':
        return this.#peer === undefined
          ? this.#onHello(message.hello)
          : this.#refuseOrder('a second hello message');
      case 'welcome':
        // Only the dialler sends a welcome, after the acceptor's hello.
        return this.#peer === undefined || this.#isDialler
          ? this.#refuseOrder('an unexpected welcome message')
          : this.#opened(this.#peer);
    }
  }

  #onHello(hello: Hello): HandshakeOutcome | Remembering | undefined {
    this.#peer = hello;
    const refusal = judgeHello(hello, this.#context);
    if (refusal !== undefined) return this.#refuse(refusal);
    // Do not persist the incarnation of a node that is missing from the cluster record (the cluster's configuration). Such a connection is
    // used only to fetch the cluster record of the node's region, and the node reconnects afterwards.
    const done = this.#context.isMember(hello.id) ? this.#context.remember(introductionOf(hello)) : undefined;
    if (done === undefined) return this.#letIn(hello);
    this.#isRemembering = true;
    return { kind: 'remembering', done };
  }

  #letIn(hello: Hello): HandshakeOutcome | undefined {
    if (!this.#isDialler) {
      this.#introduce();
      return undefined;
    }
    this.#say(encodeWelcome());
    return this.#opened(hello);
  }

  #opened(hello: Hello): HandshakeOutcome {
    // Check again, because this node may have adopted a cluster id while waiting for the welcome.
    const refusal = judgeClusterId(hello, this.#context);
    if (refusal !== undefined) return this.#refuse(refusal);
    const peer = introductionTo(this.#context, hello);
    return { kind: 'open', peer, version: this.#version, rest: this.#reader.rest() };
  }

  #introduce(): void {
    const { own, cluster } = this.#context;
    this.#say(encodeHello(cluster?.id === undefined ? own : { ...own, clusterId: cluster.id }));
  }

  #refuseVersion(version: number): HandshakeOutcome {
    const { id } = this.#context.own;
    return this.#refuse({
      code: 'VERSION_UNSUPPORTED',
      message:
        `${id} needs protocol version ${this.#speaks.oldest} or later, but the other end supports only up to ` +
        `${version}: upgrade that node`,
    });
  }

  #refuseOrder(what: string): HandshakeOutcome {
    return this.#refuse({
      code: 'PROTOCOL_INVALID',
      message: `invalid handshake: the other end sent ${what}`,
    });
  }

  #refuse(refusal: HandshakeRefusal): HandshakeOutcome {
    this.#say(encodeRefusal(refusal, this.#version));
    return { kind: 'refused', refusal, peer: this.#peerIdentity };
  }

  #say(message: Uint8Array): void {
    if (!this.#hasSentPreface) this.#send(encodePreface(this.#speaks.latest));
    this.#hasSentPreface = true;
    this.#send(message);
  }
}
