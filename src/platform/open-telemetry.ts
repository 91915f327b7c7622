/**
 * Exports spans to a collector, using the official OpenTelemetry packages.
 *
 * The packages are configured by the standard `OTEL_*` environment variables, and are loaded only if a collector endpoint is set.
 */

import { setTimeout as delay } from 'node:timers/promises';
import type * as Api from '@opentelemetry/api';
import type { NodeTracerProvider, SpanExporter } from '@opentelemetry/sdk-trace-node';
import { errorMessageOf } from '../core/errors.ts';
import type { Observer } from '../ports/observer.ts';
import type { Span, SpanFields, Tracing } from '../ports/tracing.ts';

/**
 * The packages as arguments of `npm install`, with the upper bounds of the peer ranges in package.json. The latest API and exporters belong
 * to version 3 of the SDK, and conflict with version 2.
 */
export const tracingPackages = {
  required: [
    '"@opentelemetry/api@~1.9.0"',
    '"@opentelemetry/resources@^2.0.0"',
    '"@opentelemetry/sdk-trace-node@^2.0.0"',
    '"@opentelemetry/exporter-trace-otlp-http@<0.300.0"',
  ],
  protobuf: '"@opentelemetry/exporter-trace-otlp-proto@<0.300.0"',
} as const;
/** The variables that choose the protocol; the first takes precedence. */
const protocolVariables = ['OTEL_EXPORTER_OTLP_TRACES_PROTOCOL', 'OTEL_EXPORTER_OTLP_PROTOCOL'];
/** The specification says to ignore any other value, after a warning. */
const knownProtocols = new Set(['grpc', 'http/protobuf', 'http/json']);
/** Maximum wait for an unresponsive collector when the process exits. */
const flushTimeoutMs = 2_000;
const traceparentPattern = /^(?!ff)[\da-f]{2}-([\da-f]{32})-([\da-f]{16})-([\da-f]{2})(?:$|-)/;

/** A tracer that must be stopped before the process exits. */
export interface StoppableTracing extends Tracing {
  /** Flushes the remaining spans and shuts down. */
  stop(): Promise<void>;
}

export interface TracedNode {
  readonly id: string;
  readonly version: string;
}

/** Whether the environment variables enable tracing. */
export function isTracingEnabled(environment: NodeJS.ProcessEnv): boolean {
  const isDisabled =
    environment['OTEL_SDK_DISABLED']?.toLowerCase() === 'true' ||
    environment['OTEL_TRACES_EXPORTER']?.toLowerCase() === 'none';
  const endpoints = [
    environment['OTEL_EXPORTER_OTLP_TRACES_ENDPOINT'],
    environment['OTEL_EXPORTER_OTLP_ENDPOINT'],
  ];
  return !isDisabled && endpoints.some((endpoint = '') => endpoint !== '');
}

/** Starts exporting spans. If the packages are not installed, logs a warning and returns undefined. */
export async function startTracing(
  node: TracedNode,
  observer: Observer,
): Promise<StoppableTracing | undefined> {
  try {
    const [api, { detectResources, envDetector, resourceFromAttributes }, sdk, otlpExporter] =
      await Promise.all([
        import('@opentelemetry/api'),
        import('@opentelemetry/resources'),
        import('@opentelemetry/sdk-trace-node'),
        createExporter(process.env, observer),
      ]);
    const resource = resourceFromAttributes({
      'service.name': 'mini-dynamo',
      'service.version': node.version,
      'service.instance.id': node.id,
    });
    const exporter = withFailureLogging(otlpExporter, observer);
    const provider = new sdk.NodeTracerProvider({
      resource: resource.merge(detectResources({ detectors: [envDetector] })),
      spanProcessors: [new sdk.BatchSpanProcessor(exporter)],
    });
    return new OtelTracing(api, provider);
  } catch (error) {
    const message = `tracing is disabled: ${errorMessageOf(error)}. Run: npm install ${tracingPackages.required.join(' ')}`;
    observer.log('warn', 'traces.off', message);
    return undefined;
  }
}

/**
 * Creates the exporter for the protocol that the environment names. The default is JSON, since it needs no further package. JSON is also
 * the fallback, with a warning, for a protocol that is not available.
 */
export async function createExporter(
  environment: NodeJS.ProcessEnv,
  observer: Pick<Observer, 'log'>,
  importProtobuf: () => Promise<{ readonly OTLPTraceExporter: new () => SpanExporter }> = () =>
    import('@opentelemetry/exporter-trace-otlp-proto'),
): Promise<SpanExporter> {
  const read = (name: string): string => environment[name]?.trim().toLowerCase() ?? '';
  const variables = protocolVariables.filter((name) => read(name) !== '');
  const variable = variables.find((name) => knownProtocols.has(read(name))) ?? variables[0];
  const [first] = variables;
  if (first !== undefined && first !== variable)
    observer.log(
      'warn',
      'traces.protocol',
      `ignoring ${first}=${read(first)}, which is not an OTLP protocol`,
    );
  const protocol = variable === undefined ? 'http/json' : read(variable);
  const warn = (reason: string): void =>
    observer.log(
      'warn',
      'traces.protocol',
      `sending traces as http/json, because ${variable}=${protocol} ${reason}`,
    );
  if (protocol === 'http/protobuf') {
    try {
      return new (await importProtobuf()).OTLPTraceExporter();
    } catch (error) {
      warn(`needs another package: ${errorMessageOf(error)}. Run: npm install ${tracingPackages.protobuf}`);
    }
  } else if (protocol !== 'http/json') {
    warn("is not supported. Use http/protobuf or http/json, with the collector's HTTP port (usually 4318)");
  }
  return new (await import('@opentelemetry/exporter-trace-otlp-http')).OTLPTraceExporter();
}

/** Logs when a collector stops accepting spans, and when it accepts them again. */
function withFailureLogging(exporter: SpanExporter, observer: Observer): SpanExporter {
  let isFailing = false;
  return {
    export: (spans, onResult) => {
      exporter.export(spans, (result) => {
        const { error } = result;
        if (error !== undefined && !isFailing) {
          observer.log(
            'warn',
            'traces.not-sent',
            `cannot send traces to the collector: ${errorMessageOf(error)}`,
          );
        } else if (error === undefined && isFailing) {
          observer.log('info', 'traces.sent-again', 'the collector accepts traces again');
        }
        isFailing = error !== undefined;
        onResult(result);
      });
    },
    shutdown: () => exporter.shutdown(),
  };
}

class OtelTracing implements StoppableTracing {
  readonly #api: typeof Api;
  readonly #provider: NodeTracerProvider;
  readonly #tracer: Api.Tracer;

  constructor(api: typeof Api, provider: NodeTracerProvider) {
    this.#api = api;
    this.#provider = provider;
    this.#tracer = provider.getTracer('mini-dynamo');
  }

  startServerSpan(
    name: string,
    { parent, fields }: { readonly parent: string | undefined; readonly fields?: SpanFields },
  ): Span | undefined {
    const { SpanKind, ROOT_CONTEXT, trace } = this.#api;
    const [, traceId, spanId, flags = ''] = traceparentPattern.exec(parent ?? '') ?? [];
    const context =
      traceId === undefined || spanId === undefined
        ? ROOT_CONTEXT
        : trace.setSpanContext(ROOT_CONTEXT, {
            traceId,
            spanId,
            isRemote: true,
            traceFlags: Number.parseInt(flags, 16),
          });
    const span = this.#tracer.startSpan(name, { kind: SpanKind.SERVER, attributes: { ...fields } }, context);
    return span.isRecording() ? new OtelSpan(this.#api, this.#tracer, span) : undefined;
  }

  async stop(): Promise<void> {
    const flushed = this.#provider.shutdown().catch(() => undefined);
    await Promise.race([flushed, delay(flushTimeoutMs, undefined, { ref: false })]);
  }
}

class OtelSpan implements Span {
  readonly #api: typeof Api;
  readonly #tracer: Api.Tracer;
  readonly #span: Api.Span;

  constructor(api: typeof Api, tracer: Api.Tracer, span: Api.Span) {
    this.#api = api;
    this.#tracer = tracer;
    this.#span = span;
  }

  get traceparent(): string {
    const { traceId, spanId, traceFlags } = this.#span.spanContext();
    return `00-${traceId}-${spanId}-${traceFlags.toString(16).padStart(2, '0')}`;
  }

  startClientSpan(name: string, fields: SpanFields = {}): Span {
    const { SpanKind, ROOT_CONTEXT, trace } = this.#api;
    const options = { kind: SpanKind.CLIENT, attributes: { ...fields } };
    const span = this.#tracer.startSpan(name, options, trace.setSpan(ROOT_CONTEXT, this.#span));
    return new OtelSpan(this.#api, this.#tracer, span);
  }

  end({ fields, problem }: Parameters<Span['end']>[0] = {}): void {
    if (fields !== undefined) this.#span.setAttributes({ ...fields });
    if (problem !== undefined) {
      this.#span.setStatus({ code: this.#api.SpanStatusCode.ERROR, message: problem });
    }
    this.#span.end();
  }
}
