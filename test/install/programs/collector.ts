/** Runs Node.js with OpenTelemetry's instrumentation and the given arguments, and prints the exported spans as JSON. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';

interface Batch {
  readonly resourceSpans: readonly { resource: unknown; scopeSpans: readonly { spans: readonly object[] }[] }[];
}

const spans: object[] = [];
const server = createServer((request, response) => {
  void json(request).then((batch) => {
    for (const { resource, scopeSpans } of (batch as Batch).resourceSpans)
      for (const span of scopeSpans.flatMap((scope) => scope.spans))
        spans.push({ ...span, instance: JSON.stringify(resource) });
    response.end('{}');
  });
});
await once(server.listen(0, '127.0.0.1'), 'listening');
const env = {
  ...process.env,
  NODE_OPTIONS: '--require @opentelemetry/auto-instrumentations-node/register',
  // The default detectors call the metadata addresses of cloud providers.
  OTEL_NODE_RESOURCE_DETECTORS: 'serviceinstance',
  OTEL_EXPORTER_OTLP_ENDPOINT: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
  OTEL_EXPORTER_OTLP_PROTOCOL: 'http/json',
  OTEL_METRICS_EXPORTER: 'none',
  OTEL_LOGS_EXPORTER: 'none',
  OTEL_BSP_SCHEDULE_DELAY: '200',
};
const child = spawn(process.execPath, process.argv.slice(2), {
  env,
  stdio: ['ignore', 2, 2],
  timeout: 100_000,
  killSignal: 'SIGKILL',
});
process.exitCode = (await once(child, 'exit'))[0] ?? 1;
server.close().closeAllConnections();
console.log(JSON.stringify(spans));
