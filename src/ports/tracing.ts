/**
 * Distributed tracing, as a port: spans record the duration of each part of a client's request.
 *
 * Other processes know a span by its `traceparent` (W3C Trace Context), which only the port parses.
 */

export type SpanFields = Readonly<Record<string, string | number>>;

export interface Span {
  readonly traceparent: string;
  /** Starts a child span for an RPC to another node. */
  ask(name: string, fields?: SpanFields): Span;
  /** `problem` is the reason of a failure. */
  end(result?: { readonly fields?: SpanFields; readonly problem?: string | undefined }): void;
}

export interface Tracing {
  /**
   * Starts the span of a request from a client or another node, as a child of the caller's span if it
   * names one. Undefined if the request is not traced.
   */
  answer(
    name: string,
    options: { readonly of: string | undefined; readonly fields?: SpanFields },
  ): Span | undefined;
}
