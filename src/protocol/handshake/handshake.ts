/**
 * The handshake of one connection, as a state machine without I/O. It consumes received bytes, and produces bytes to send and an outcome.
 *
 *   dialler                              acceptor
 *   preface, hello                 →
 *                                  ←     preface
 *   release                        →
 *                                        (persists the dialler's incarnation)
 *                                  ←     hello and release, or refusal
 *   (persists the acceptor's incarnation)
 *   welcome and frames, or refusal →
 *                                  ←     frames
 *
 * Each end validates the other's hello before the connection opens, so no frame is sent to a node that would refuse it. Each end also
 * persists the other's incarnation; `storage/node-files/known-peers.ts` explains why. While
 * one end is persisting, the other end sends nothing.
 */

import { StoreError } from '../../core/errors.ts';
import type { PeerInfo, PeerIdentity } from '../../ports/transport.ts';
import {
  encodeHello,
  encodeRelease,
  encodePreface,
  encodeRefusal,
  encodeWelcome,
  HandshakeReader,
  type HandshakeMessage,
  type Hello,
  supportedProtocols,
  type HandshakeRefusal,
  type ProtocolRange,
} from './handshake-codec.ts';
import {
  toPeerIdentity,
  toPeerInfoWithCluster,
  checkClusterId,
  checkHello,
  createHello,
  persistPeer,
  type HandshakeContext,
} from './handshake-rules.ts';

export type HandshakeOutcome =
  | {
      readonly kind: 'open';
      readonly peer: PeerInfo;
      /** The negotiated protocol version. */
      readonly version: number;
      readonly leftoverBytes: Uint8Array;
    }
  /** This end refused the connection, and has sent the refusal. */
  | { readonly kind: 'refused'; readonly refusal: HandshakeRefusal; readonly peer: PeerIdentity | undefined }
  /** The other end refused the connection. `refusal` holds its message, and `peer` is the identity that it claimed, if any. */
  | {
      readonly kind: 'refused-by-peer';
      readonly refusal: HandshakeRefusal;
      readonly peer: PeerIdentity | undefined;
    };

/** The handshake is paused while the peer's incarnation is persisted. The caller must wait for `done`, and then call `resume`. */
export interface PersistPause {
  readonly kind: 'persisting';
  readonly done: Promise<void>;
}

export class Handshake {
  readonly #context: HandshakeContext;
  readonly #send: (bytes: Uint8Array) => void;
  readonly #reader = new HandshakeReader();
  readonly #protocolRange: ProtocolRange;
  /** The negotiated protocol version: the highest that both ends support. */
  #version = 0;
  #peerHello: Hello | undefined;
  /** The peer's hello, while its release has yet to arrive. */
  #partialHello: Hello | undefined;
  #hasSentPreface = false;
  #isPersisting = false;

  constructor(context: HandshakeContext, send: (bytes: Uint8Array) => void) {
    this.#context = context;
    this.#protocolRange = context.protocolRange?.() ?? supportedProtocols;
    this.#send = send;
  }

  /** Starts the handshake. The dialler sends its hello; the acceptor only waits. */
  start(): void {
    if (this.#isDialler) this.#sendHello();
  }

  /** Processes received bytes. Returns undefined until the handshake pauses or its outcome is known. */
  push(chunk: Uint8Array): HandshakeOutcome | PersistPause | undefined {
    this.#reader.push(chunk);
    return this.#isPersisting ? undefined : this.#processMessages();
  }

  /** Resumes the handshake after the peer's incarnation has been persisted. */
  resume(): HandshakeOutcome | PersistPause | undefined {
    this.#isPersisting = false;
    const hello = this.#peerHello;
    if (hello === undefined) return undefined;
    // Validate the hello again, because a later incarnation of the same node may have connected in the meantime.
    const refusal = checkHello(hello, this.#context);
    if (refusal !== undefined) return this.#refuse(refusal);
    return this.#admit(hello) ?? this.#processMessages();
  }

  #processMessages(): HandshakeOutcome | PersistPause | undefined {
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
    return this.#peerHello === undefined ? undefined : toPeerIdentity(this.#peerHello);
  }

  get #isDialler(): boolean {
    return this.#context.dialledId !== undefined;
  }

  #onMessage(message: HandshakeMessage): HandshakeOutcome | PersistPause | undefined {
    switch (message.kind) {
      case 'preface':
        this.#version = Math.min(message.version, this.#protocolRange.latest);
        if (this.#version < this.#protocolRange.oldest) return this.#refuseVersion(message.version);
        if (this.#isDialler) this.#sendRelease();
        return undefined;
      case 'refusal':
        return { kind: 'refused-by-peer', refusal: message.refusal, peer: this.#peerIdentity };
      case 'hello':
        if ((this.#peerHello ?? this.#partialHello) !== undefined)
          return this.#refuseUnexpected('a second hello message');
        this.#partialHello = message.hello;
        this.#sendPreface();
        return undefined;
      case 'release': {
        if (this.#partialHello === undefined || this.#peerHello !== undefined)
          return this.#refuseUnexpected('an unexpected release message');
        const { release } = message;
        return this.#onHello({ ...this.#partialHello, ...(release === undefined ? {} : { release }) });
      }
      case 'welcome':
        // Only the dialler sends a welcome, after the acceptor's hello.
        return this.#peerHello === undefined || this.#isDialler
          ? this.#refuseUnexpected('an unexpected welcome message')
          : this.#open(this.#peerHello);
    }
  }

  #onHello(hello: Hello): HandshakeOutcome | PersistPause | undefined {
    this.#peerHello = hello;
    const refusal = checkHello(hello, this.#context);
    if (refusal !== undefined) return this.#refuse(refusal);
    const done = persistPeer(hello, this.#context);
    if (done === undefined) return this.#admit(hello);
    this.#isPersisting = true;
    return { kind: 'persisting', done };
  }

  #admit(hello: Hello): HandshakeOutcome | undefined {
    if (!this.#isDialler) {
      this.#sendHello();
      this.#sendRelease();
      return undefined;
    }
    this.#sendMessage(encodeWelcome());
    return this.#open(hello);
  }

  #open(hello: Hello): HandshakeOutcome {
    // Check again, because this node may have adopted a cluster id while waiting for the welcome.
    const refusal = checkClusterId(hello, this.#context);
    if (refusal !== undefined) return this.#refuse(refusal);
    const peer = toPeerInfoWithCluster(this.#context, hello);
    return { kind: 'open', peer, version: this.#version, leftoverBytes: this.#reader.leftoverBytes() };
  }

  #sendHello(): void {
    this.#sendMessage(encodeHello(createHello(this.#context)));
  }

  #sendRelease(): void {
    this.#sendMessage(encodeRelease(this.#context.self.release));
  }

  #refuseVersion(version: number): HandshakeOutcome {
    if (version < supportedProtocols.oldest) return this.#refuseOldRelease();
    const { id } = this.#context.self;
    return this.#refuse({
      code: 'VERSION_UNSUPPORTED',
      message:
        `${id} needs protocol version ${this.#protocolRange.oldest} or later, but the other end supports only up to ` +
        `${version}: upgrade that node`,
    });
  }

  #refuseOldRelease(): HandshakeOutcome {
    return this.#refuse({
      code: 'VERSION_UNSUPPORTED',
      message:
        `the other end runs release 0.11.0 or older, which cannot run beside ${this.#context.self.id}: stop all nodes, and then start ` +
        'them with the new release. See docs/operations/upgrades.md',
    });
  }

  #refuseUnexpected(description: string): HandshakeOutcome {
    return this.#refuse({
      code: 'PROTOCOL_INVALID',
      message: `invalid handshake: the other end sent ${description}`,
    });
  }

  #refuse(refusal: HandshakeRefusal): HandshakeOutcome {
    this.#sendMessage(encodeRefusal(refusal));
    return { kind: 'refused', refusal, peer: this.#peerIdentity };
  }

  #sendPreface(): void {
    if (!this.#hasSentPreface) this.#send(encodePreface(this.#protocolRange.latest));
    this.#hasSentPreface = true;
  }

  #sendMessage(message: Uint8Array): void {
    this.#sendPreface();
    this.#send(message);
  }
}
