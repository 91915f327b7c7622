/**
 * Parses HTTP/1.1 responses from a keep-alive connection.
 *
 * It reports the length of each body, and includes the full body only if `keepBodies` is set. It throws on malformed HTTP, and on a
 * response of unknown length (no Content-Length, not chunked, and not 204 or 304). Guessing where such a response ends would corrupt all
 * later measurements.
 */

import { LineProtocolReader } from './line-protocol-reader.ts';

/** The length of the body prefix that is always kept, so that error responses can be diagnosed. */
const explanationBytesMax = 1_024;

export interface HttpResponse {
  readonly bodyBytes: number;
  /** Status line and headers. */
  readonly head: string;
  /** The body as latin1 text; only a prefix unless `keepBodies` is set. */
  readonly body: string;
}

export class ResponseParser {
  readonly #onResponse: (status: number, response: HttpResponse) => void;
  readonly #reader: LineProtocolReader;
  /** The kind of line that is expected next. The status line and headers together are read as one line, the `head`. */
  #expected: 'head' | 'length of chunk' | 'end of chunk' | 'trailer' = 'head';
  #head = '';
  #status = 0;
  #bodyBytes = 0;
  #body = '';

  /** `onResponse` is called when a response is complete. */
  constructor(
    onResponse: (status: number, response: HttpResponse) => void,
    options: { readonly keepBodies?: boolean } = {},
  ) {
    this.#onResponse = onResponse;
    this.#reader = new LineProtocolReader({
      onLine: (line) => this.#takeLine(line),
      onText: (text, bytes) => this.#takeBody(text, bytes),
      keptBytesMax: options.keepBodies === true ? Infinity : explanationBytesMax,
      textEnd: '',
    });
    this.#reader.lineEnd = '\r\n\r\n';
  }

  /** Parses received bytes. Throws if a response is malformed or has no known length. The caller may reuse the buffer afterwards. */
  feed(bytes: Buffer): void {
    this.#reader.feed(bytes);
  }

  /** Returns the length of the body or chunk that follows the line. */
  #takeLine(line: string): number | undefined {
    switch (this.#expected) {
      case 'head':
        return this.#takeHead(line);
      case 'length of chunk': {
        const length = /^([0-9a-f]{1,12})(;|$)/i.exec(line)?.[1];
        if (length === undefined) throw new Error(`no length of a chunk: ${JSON.stringify(line)}`);
        const bytes = Number.parseInt(length, 16);
        this.#expected = bytes === 0 ? 'trailer' : 'end of chunk';
        return bytes === 0 ? undefined : bytes;
      }
      case 'end of chunk':
        if (line !== '') throw new Error('a chunk that is longer than announced');
        this.#expected = 'length of chunk';
        return undefined;
      case 'trailer':
        if (line === '') this.#complete();
        return undefined;
    }
  }

  #takeHead(head: string): number | undefined {
    const status = /^HTTP\/1\.[01] (\d{3})[ \r]/.exec(head)?.[1];
    if (status === undefined) throw new Error(`no HTTP response: ${JSON.stringify(head.slice(0, 60))}`);
    this.#status = Number(status);
    this.#head = head;
    this.#bodyBytes = 0;
    this.#body = '';
    const hasNoBody = this.#status === 204 || this.#status === 304;
    const length = hasNoBody ? '0' : /\r\ncontent-length:[ \t]*(\d{1,15})[ \t]*(?:\r|$)/i.exec(head)?.[1];
    if (length === undefined) {
      if (!/\r\ntransfer-encoding:[ \t]*chunked[ \t]*(?:\r|$)/i.test(head))
        throw new Error(`a response ${status} without Content-Length`);
      this.#expected = 'length of chunk';
      this.#reader.lineEnd = '\r\n';
      return undefined;
    }
    if (Number(length) > 0) return Number(length);
    this.#complete();
    return undefined;
  }

  #takeBody(text: string, bytes: number): void {
    this.#body += text;
    this.#bodyBytes += bytes;
    if (this.#expected === 'head') this.#complete();
  }

  #complete(): void {
    this.#expected = 'head';
    this.#reader.lineEnd = '\r\n\r\n';
    this.#onResponse(this.#status, { bodyBytes: this.#bodyBytes, head: this.#head, body: this.#body });
  }
}
