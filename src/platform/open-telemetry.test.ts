import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';

import manifest from '../../package.json' with { type: 'json' };
import { RecordingObserver } from '../../test/support/platform/transport-contract-members.ts';
import { createExporter, tracingPackages } from './open-telemetry.ts';

/** The format that a node with this environment sends, followed by its log lines. */
async function chooseFormat(
  environment: NodeJS.ProcessEnv,
  importProtobuf?: Parameters<typeof createExporter>[2],
): Promise<string> {
  const observer = new RecordingObserver();
  const exporter = await createExporter(environment, observer, importProtobuf);
  await exporter.shutdown();
  const packages = {
    json: await import('@opentelemetry/exporter-trace-otlp-http'),
    protobuf: await import('@opentelemetry/exporter-trace-otlp-proto'),
  };
  const [format] =
    Object.entries(packages).find(([, each]) => exporter instanceof each.OTLPTraceExporter) ?? [];
  return [format, ...observer.lines.map(({ level, event, message }) => `${level} ${event} ${message}`)].join(
    '\n',
  );
}

test('the protocol variables choose the exporter, and the one for traces takes precedence', async () => {
  const cases = [
    [undefined, undefined, 'json'],
    ['', undefined, 'json'],
    ['http/json', undefined, 'json'],
    ['http/protobuf', undefined, 'protobuf'],
    [' HTTP/Protobuf\r', '', 'protobuf'],
    ['grpc', 'http/protobuf', 'protobuf'],
    ['http/protobuf', 'http/json', 'json'],
  ] as const;
  for (const [general, traces, format] of cases) {
    const environment = { OTEL_EXPORTER_OTLP_PROTOCOL: general, OTEL_EXPORTER_OTLP_TRACES_PROTOCOL: traces };
    assert.equal(await chooseFormat(environment), format, JSON.stringify(environment));
  }
});

test('with grpc or an unknown protocol, a node warns and sends JSON', async () => {
  for (const protocol of ['grpc', 'protobuf']) {
    assert.match(
      await chooseFormat({ OTEL_EXPORTER_OTLP_PROTOCOL: protocol }),
      new RegExp(
        `^json\nwarn traces.protocol .*http/json.* OTEL_EXPORTER_OTLP_PROTOCOL=${protocol} is not supported.*$`,
      ),
    );
  }
});

test('without the protobuf exporter, a node names the package and sends JSON', async () => {
  const importMissing = (): Promise<never> => Promise.reject(new Error('Cannot find package'));
  assert.match(
    await chooseFormat({ OTEL_EXPORTER_OTLP_PROTOCOL: 'http/protobuf' }, importMissing),
    /^json\nwarn traces.protocol .*Cannot find package.*npm install "@opentelemetry\/exporter-trace-otlp-proto@\S+"$/,
  );
});

test('an unknown protocol for traces gives way to the general one, with a warning', async () => {
  assert.match(
    await chooseFormat({
      OTEL_EXPORTER_OTLP_PROTOCOL: 'http/protobuf',
      OTEL_EXPORTER_OTLP_TRACES_PROTOCOL: 'proto',
    }),
    /^protobuf\nwarn traces.protocol ignoring OTEL_EXPORTER_OTLP_TRACES_PROTOCOL=proto,.*$/,
  );
});

test('the hints and the manual install the packages within their peer ranges', () => {
  // npm takes the highest version, so a range's upper bound is enough.
  const expected = Object.entries(manifest.peerDependencies)
    .map(([name, range]) => `"${name}@${range.split(' ').at(-1)}"`)
    .toSorted();
  assert.deepEqual([...tracingPackages.required, tracingPackages.protobuf].toSorted(), expected);
  const manual = readFileSync(new URL('../../docs/operations/monitoring.md', import.meta.url), 'utf8');
  assert.deepEqual(manual.match(/"?@opentelemetry\/[^\s`]+/g)?.toSorted(), expected);
});
