/**
 * A differential fuzzer that sends the same edge-case requests to two processes with real nodes and routers. Both must
 * survive, report no unexpected errors, leak no requests, and return the same response whether they own the shard or
 * forward the request.
 */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { connect as connectHttp2 } from 'node:http2';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { describe, it, type TestContext } from 'node:test';
import { connect as connectTls } from 'node:tls';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import type { NodeOptions } from '../../../src/index.ts';
import { FUNKCTL, freshClusterName, Scratch } from '../../e2e/support/node-process.ts';
import { AwkwardValues, fuzzSeconds, fuzzSeeds } from '../awkward-values.ts';
import { compareGrpc } from './grpc-cases.ts';
import { compareHttp } from './http-cases.ts';

const PROGRAM = fileURLToPath(new URL('programs/routed-application.js', import.meta.url));
const CASES_PER_SEED = 40;
/** A case that takes longer than this is considered hung. */
const CASE_MS_MAX = 90_000;

interface Application {
  readonly ports: Readonly<Record<'http' | 'fetch' | 'grpc', number>>;
  readonly gossip: string;
  readonly management: string;
  readonly ca: string[] | undefined;
  /**
   * Waits until the application is idle, and resolves with the shard that it owns. Rejects if the process has exited or
   * reported an error.
   */
  check(): Promise<number>;
}

async function start(
  stops: (() => Promise<unknown>)[],
  options: NodeOptions,
  env: NodeJS.ProcessEnv,
): Promise<Application> {
  const child = spawn(process.execPath, [PROGRAM, JSON.stringify(options)], {
    env,
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const exited = once(child, 'exit');
  stops.push(() => {
    child.kill('SIGKILL');
    return exited;
  });
  // `check` reports that the process has exited.
  child.stdin.on('error', () => undefined);
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  const nextLine = async (): Promise<unknown> => {
    const { done, value } = await lines.next();
    if (done === true) assert.fail(`${options.nodeId} has exited with ${await exited}`);
    return JSON.parse(value);
  };
  const check = async (): Promise<number> => {
    child.stdin.write('\n');
    const { shard, unexpected } = (await nextLine()) as { shard: number; unexpected: string[] };
    assert.deepEqual(unexpected, []);
    return shard;
  };
  return { ...((await nextLine()) as Application), check };
}

function dial({ ports, ca }: Application, service: keyof Application['ports']): Socket {
  const address = { host: '127.0.0.1', port: ports[service] };
  if (ca === undefined) return connect(address);
  const ALPNProtocols = [service === 'grpc' ? 'h2' : 'http/1.1'];
  return connectTls({ ...address, ca, ALPNProtocols, checkServerIdentity: () => undefined });
}

async function runSeed(
  seed: number,
  applications: readonly [Application, Application],
  kinds: Map<string, number>,
): Promise<void> {
  const [owner, forwarder] = seed % 2 === 0 ? applications : (applications.toReversed() as [Application, Application]);
  const [shard] = await Promise.all([owner.check(), forwarder.check()]);
  const session = (application: Application): ReturnType<typeof connectHttp2> =>
    connectHttp2('http://shop', { createConnection: () => dial(application, 'grpc'), maxSessionMemory: 1_000 }).on(
      'error',
      () => undefined,
    );
  const grpc = { shard, owner: session(owner), forwarder: session(forwarder) };
  const http = {
    shard,
    owner: () => dial(owner, 'http'),
    forwarder: () => dial(forwarder, 'http'),
    fetchForwarder: () => dial(forwarder, 'fetch'),
  };
  try {
    for (let at = 0; at < CASES_PER_SEED; at++) {
      const values = new AwkwardValues(seed * CASES_PER_SEED + at);
      const isGrpc = at % 3 === 0;
      const hung = once(AbortSignal.timeout(CASE_MS_MAX), 'abort').then(() => assert.fail('no response'));
      const kind = await Promise.race([isGrpc ? compareGrpc(values, grpc) : compareHttp(values, http), hung]).catch(
        (error: Error) => assert.fail(`seed ${seed}, case ${at}: ${error.message}`),
      );
      const name = `${isGrpc ? 'gRPC' : 'HTTP'} ${kind}`;
      kinds.set(name, (kinds.get(name) ?? 0) + 1);
    }
  } finally {
    grpc.owner.destroy();
    grpc.forwarder.destroy();
  }
}

async function fuzz(context: TestContext, seeds: readonly number[], security: NodeOptions): Promise<void> {
  const scratch = new Scratch();
  const stops: (() => Promise<unknown>)[] = [];
  context.after(async () => {
    await Promise.all(stops.map((stop) => stop()));
    await scratch[Symbol.asyncDispose]();
  });
  const env = { ...process.env, XDG_CONFIG_HOME: join(scratch.directory, 'home') };
  const clusterName = freshClusterName();
  const named = (nodeId: string): NodeOptions => ({ clusterName, nodeId, dataDir: join(scratch.directory, nodeId) });
  const first = await start(stops, { ...named('a'), bootstrap: true, ...security }, env);
  const createToken = async (): Promise<string> =>
    (
      await promisify(execFile)(
        process.execPath,
        [FUNKCTL, '--endpoint', first.management, '--timeout', '60s', 'token', 'create'],
        { env },
      )
    ).stdout;
  const token = first.ca === undefined ? undefined : /fnk1-\S+/.exec(await createToken())?.[0];
  const second = await start(stops, { ...named('b'), join: first.gossip, ...(token !== undefined && { token }) }, env);
  const kinds = new Map<string, number>();
  for (const seed of fuzzSeeds(seeds)) await runSeed(seed, [first, second], kinds);
  await Promise.all([first.check(), second.check()]);
  context.diagnostic(
    [...kinds]
      .map(([kind, count]) => `${kind}: ${count}`)
      .sort()
      .join(', '),
  );
  for (const kind of ['HTTP compared', 'HTTP upgrade', 'HTTP aborted', 'gRPC compared'])
    assert.ok(kinds.has(kind), kind);
}

describe('routers under fuzzed requests', { timeout: 600_000 + 2_000 * fuzzSeconds() }, () => {
  it('survive and agree with the owner in a plain cluster', (t) => fuzz(t, [1, 2, 3, 4, 17], {}));
  it('survive and agree with the owner in a secured cluster', (t) => fuzz(t, [7, 8, 107], { secure: true }));
});
