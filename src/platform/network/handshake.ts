/**
 * The handshake of one connection as a state machine without a socket: bytes in, bytes and an outcome out.
 *
 *   dialler                      acceptor
 *   preface, hello        →
 *                                (remembers the dialler's life)
 *                         ←      preface, hello     or preface, refusal
 *   (remembers the acceptor's life)
 *   welcome, frames …     →                         or refusal
 *                         ←      frames …
 *
 * Both ends check the other's hello before the connection counts as open, so no frame is sent to a node that would refuse it. A
 * "life" is an incarnation: one run of a node's process. Each end stores the other's incarnation on disk before the connection opens;
 * `storage/node-files/known-peers.ts` explains why. While one end stores it, the other end sends nothing.
 */

import { StoreError } from '../../core/errors.ts';
import type { Introduction, PeerIdentity } from '../../ports/transport.ts';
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
      readonly peer: Introduction;
      /** The version of the protocol that both ends speak from now on. */
      readonly version: number;
      readonly rest: Uint8Array;
    }
  /** This end refuses, and has sent the refusal. */
  | { readonly kind: 'refused'; readonly refusal: HandshakeRefusal; readonly peer: PeerIdentity | undefined }
  /**
   * The other end refuses; the refusal holds that end's message. `peer` is the identity that it claimed, if
   * any.
   */
  | {
      readonly kind: 'refused-by-peer';
      readonly refusal: HandshakeRefusal;
      readonly peer: PeerIdentity | undefined;
    };

/** There is no outcome yet: the caller waits for `done`, and then calls `remembered`. */
export interface Remembering {
  readonly kind: 'remembering';
  readonly done: Promise<void>;
}

export class Handshake {
  readonly #context: HandshakeContext;
  readonly #send: (bytes: Uint8Array) => void;
  readonly #reader = new HandshakeReader();
  readonly #speaks: SpokenVersions;
  /** The latest version that both ends speak. */
  #version = 0;
  #peer: Hello | undefined;
  #hasSentPreface = false;
  #isRemembering = false;

  constructor(context: HandshakeContext, send: (bytes: Uint8Array) => void) {
    this.#context = context;
    this.#speaks = context.speaks?.() ?? spokenVersions;
    this.#send = send;
  }

  /** Sends a hello if this end dialled. The accepting end waits for it. */
  start(): void {
    const { refusal } = this.#context;
    if (refusal !== undefined) this.#say(encodeRefusal(refusal));
    else if (this.#isDialler) this.#introduce();
  }

  /** Reads received bytes. Returns undefined until the outcome is known, which ends the handshake. */
  push(chunk: Uint8Array): HandshakeOutcome | Remembering | undefined {
    this.#reader.push(chunk);
    return this.#isRemembering ? undefined : this.#readOn();
  }

  /** Continues once the incarnation of the other end is stored. */
  remembered(): HandshakeOutcome | Remembering | undefined {
    this.#isRemembering = false;
    const hello = this.#peer;
    if (hello === undefined) return undefined;
    // A later incarnation of the same node may have connected meanwhile.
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
        return this.#peer === undefined ? this.#onHello(message.hello) : this.#refuseOrder('a second hello');
      case 'welcome':
        // Only the dialler sends a welcome, after the acceptor's hello.
        return this.#peer === undefined || this.#isDialler
          ? this.#refuseOrder('an unexpected welcome')
          : this.#opened(this.#peer);
    }
  }

  #onHello(hello: Hello): HandshakeOutcome | Remembering | undefined {
    this.#peer = hello;
    const refusal = judgeHello(hello, this.#context);
    if (refusal !== undefined) return this.#refuse(refusal);
    // A node that the cluster record does not list is not stored: it is only asked for its region's cluster record, and reconnects
    // later.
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
    // This node may have got a cluster id while it waited for the welcome.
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
    return this.#refuse({ code: 'PROTOCOL_INVALID', message: `the other end sent ${what}` });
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
