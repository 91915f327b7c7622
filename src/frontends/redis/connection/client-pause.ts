/** `CLIENT PAUSE`: temporarily suspends the requests of this node's Redis clients, either all requests or only writes. */

export type PauseMode = 'write' | 'all';

export class ClientPause {
  readonly #after: (delayMs: number, callback: () => void) => () => void;
  readonly #wallNow: () => number;
  /** Called when requests resume. */
  readonly #onEnd: () => void;
  /** Which requests are paused; undefined if none are. */
  mode: PauseMode | undefined = undefined;
  #untilMs = 0;
  #cancelTimer = (): void => {};

  constructor(
    {
      after,
      wallNow,
    }: {
      readonly after: (delayMs: number, callback: () => void) => () => void;
      readonly wallNow: () => number;
    },
    onEnd: () => void,
  ) {
    this.#after = after;
    this.#wallNow = wallNow;
    this.#onEnd = onEnd;
  }

  /** Starts a pause. A pause that is already in effect is neither shortened nor downgraded from `all` to `write`. */
  begin(durationMs: number, mode: PauseMode): void {
    this.#untilMs = Math.max(this.#untilMs, this.#wallNow() + durationMs);
    if (this.mode !== 'all') this.mode = mode;
    this.#cancelTimer();
    this.#cancelTimer = this.#after(Math.min(this.#untilMs - this.#wallNow(), 2 ** 31 - 1), () => this.end());
  }

  end(): void {
    this.#cancelTimer();
    this.mode = undefined;
    this.#untilMs = 0;
    this.#onEnd();
  }
}
