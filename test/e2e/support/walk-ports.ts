/**
 * A program that calls every gRPC method, etcd call and HTTP route of the node at `--host`. It prints a JSON
 * object that maps each call to its error, or to `OK`.
 */
import { parseArgs } from 'node:util';
import { Client, credentials, Metadata, type ServiceDefinition, type ServiceError, status } from '@grpc/grpc-js';
import { METHODS, findPolicy, indexByMethod } from '../../../src/api/management/methods.ts';
import { loadProtos } from '../../../src/api/management/protos.ts';
import { METHODS as ETCD_METHODS } from '../../../src/gen/etcd-messages.ts';
import { ROUTES } from '../../../src/servers/etcd-api/http/routes.ts';
import { DATA_PATHS } from '../../../src/servers/console/console.ts';
import type { HttpPath } from '../../../src/servers/metrics/http-counts.ts';
import { REQUESTS } from './any-node-rows.ts';

const TIMEOUT_MS = 15_000;
const STANDARD_METHODS = [
  'grpc.health.v1.Health/Check',
  'grpc.health.v1.Health/Watch',
  'grpc.health.v1.Health/List',
  'grpc.reflection.v1.ServerReflection/ServerReflectionInfo',
  'grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo',
];
const PAGES: Readonly<Record<Exclude<HttpPath, 'other'>, string>> = {
  '/': '/',
  '/console': '/console/index.html',
  '/healthz': '/healthz',
  '/readyz': '/readyz',
  '/metrics': '/metrics',
  '/metrics/clusterfunk': '/metrics/clusterfunk',
  '/sd': '/sd',
  '/status.json': '/status.json',
};
const ETCD_PAGES = ['/version', '/health', '/livez', '/readyz', '/metrics'];
const OPTIONS = { host: { type: 'string' }, etcd: { type: 'boolean' }, token: { type: 'string' } } as const;
const { host = '', etcd: hasEtcdPort, token } = parseArgs({ options: OPTIONS }).values;
/** A neighbor gains nothing by claiming to be a node or a proxy. */
const CLAIMS: Readonly<Record<string, string>> = {
  'x-forwarded-for': '127.0.0.1',
  'funk-user': 'cm9vdA',
  ...(token !== undefined && { authorization: `Bearer ${token}` }),
};

const outcomes: Record<string, string> = {};

/** Calls a method of any kind, and resolves at its first response. */
function callGrpc(client: Client, path: string, request: Buffer): Promise<string> {
  const same = (bytes: Buffer): Buffer => bytes;
  const metadata = new Metadata();
  for (const [name, value] of Object.entries(CLAIMS)) metadata.set(name, value);
  const stream = client.makeBidiStreamRequest(path, same, same, metadata, { deadline: Date.now() + TIMEOUT_MS });
  return new Promise<string>((resolve) => {
    stream.on('error', ({ code, details }: ServiceError) => resolve(`${status[code]} ${details}`));
    stream.on('data', () => resolve('OK')).on('status', () => resolve('OK'));
    stream.end(request);
  }).finally(() => stream.cancel());
}

async function callHttp(port: number, path: string, body?: object): Promise<string> {
  const response = await fetch(`http://${host}:${port}${path}`, {
    headers: { ...CLAIMS, 'content-type': 'application/json' },
    signal: AbortSignal.timeout(TIMEOUT_MS),
    ...(body && { method: 'POST', body: JSON.stringify(body) }),
  });
  if (!response.ok) return `${response.status} ${await response.text()}`;
  await response.body?.cancel();
  return 'OK';
}

const management = new Client(`${host}:7948`, credentials.createInsecure());
const services: readonly ServiceDefinition[] = Object.values(loadProtos());
for (const [name, { path, requestSerialize }] of services.flatMap((service) => Object.entries(service)))
  outcomes[`7948 ${path.slice(1)}`] = await callGrpc(management, path, requestSerialize(REQUESTS[name] ?? {}));
for (const method of STANDARD_METHODS)
  outcomes[`7948 ${method}`] = await callGrpc(management, `/${method}`, Buffer.alloc(0));
management.close();

for (const path of [...Object.values(PAGES), ...DATA_PATHS])
  if (path !== '/console/ask') outcomes[`7950 ${path}`] = await callHttp(7950, path);
for (const method of indexByMethod(METHODS).keys())
  if (findPolicy(method)?.console !== undefined)
    outcomes[`7950 /console/ask ${method}`] = await callHttp(7950, '/console/ask', { method, request: {} });

if (hasEtcdPort === true) {
  const etcd = new Client(`${host}:2379`, credentials.createInsecure());
  for (const path of Object.keys(ETCD_METHODS))
    outcomes[`2379 ${path.slice(1)}`] = await callGrpc(etcd, path, Buffer.alloc(0));
  etcd.close();
  for (const path of ROUTES.keys()) outcomes[`2379 ${path}`] = await callHttp(2379, path, {});
  for (const path of ETCD_PAGES) outcomes[`2379 ${path}`] = await callHttp(2379, path);
}
console.log(JSON.stringify(outcomes));
