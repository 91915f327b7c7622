/**
 * The interface for distributed tracing. Spans record the duration of each part of a client's request.
 *
 * A span is propagated to other processes as a `traceparent` string (W3C Trace Context). Only the implementation of this interface parses
 * that string.
 */

export type SpanFields = Readonly<Record<string, string | number>>;

export interface Span {
  readonly traceparent: string;
  /** Starts a child span for an RPC to another node. */
  startClientSpan(name: string, fields?: SpanFields): Span;
  /** Ends the span. If the operation failed, `problem` is the reason. */
  end(result?: { readonly fields?: SpanFields; readonly problem?: string | undefined }): void;
}

export interface Tracing {
  /**
   * Starts a span for an incoming request from a client or another node. `options.parent` is the `traceparent` of the parent span, if the
   * request has one. Returns undefined if the request is not traced.
   */
  startServerSpan(
    name: string,
    options: { readonly parent: string | undefined; readonly fields?: SpanFields },
  ): Span | undefined;
}
