/** Tests what an embedded node logs, with each kind of logger and without one. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { createServer, type AddressInfo } from 'node:net';
import { describe, it, type TestContext } from 'node:test';
import { pino } from 'pino';
import { type AnyLogger, FunkNode, type FunkNodeHooks, type Logger, type NodeOptions } from '../../src/index.ts';
import { startCluster, type TestCluster } from '../../src/testing.ts';
import { openBuild } from '../compat/build.ts';
import { PeerProcess } from '../peers/peer.ts';
import { tempDir } from '../support/temp-dir.ts';
import { until } from '../support/until.ts';
import { ROOT } from '../tools/source-tree.ts';

const OPTIONS: NodeOptions = {
  clusterName: `log-${process.pid}`,
  interface: '127.0.0.1',
  bootstrap: true,
  inMemory: true,
  thread: 'caller',
};

async function runNode(options: NodeOptions, hooks: FunkNodeHooks<AnyLogger> = {}): Promise<void> {
  await using node = new FunkNode({ ...OPTIONS, ...options }, hooks);
  let hasMap = false;
  node.subscribe(({ kind }) => {
    hasMap ||= kind === 'shardMapChanged';
  });
  await node.start();
  await node.ready();
  await until(() => hasMap);
  await node.stop();
}

function recordingLogger(lines: string[]): Logger {
  const logger: Logger = {
    log: (level, event, { text }) => void lines.push(`${level} ${event} ${text}`),
    child: () => logger,
  };
  return logger;
}

/** Starts a test cluster whose nodes log to one list. */
async function startLogged(test: TestContext, lines: string[]): Promise<TestCluster> {
  const cluster = await startCluster({ setup: () => ({ logger: recordingLogger(lines) }) });
  test.after(() => cluster.stop());
  return cluster;
}

function captureWarnings(test: TestContext): () => string[] {
  const emit = test.mock.method(process, 'emitWarning', () => undefined);
  return () => emit.mock.calls.map((call) => String(call.arguments[0]));
}

describe("an embedded node's log", () => {
  for (const thread of ['own', 'caller'] as const)
    it(`gives a pino logger each event once, with its fields (thread: ${thread})`, async (test) => {
      const warnings = captureWarnings(test);
      const lines: Record<string, unknown>[] = [];
      const logger = pino({ level: 'info' }, { write: (line: string) => void lines.push(JSON.parse(line)) });
      await runNode({ thread, nodeId: 'n1' }, { logger });
      const expected = ['started', 'clusterFounded', 'stopping', 'stopped'];
      assert.deepEqual(
        lines.map(({ event }) => String(event)).filter((event) => expected.includes(event)),
        expected,
      );
      const { msg, leader, term, component, level } = lines.find(({ event }) => event === 'leaderChanged') ?? {};
      assert.deepEqual([msg, leader, component, level], [`leader n1 in term ${term}`, 'n1', 'cluster', 30]);
      assert.ok(lines.some(({ event }) => event === 'shardMapChanged'));
      assert.match(JSON.stringify(lines.find(({ event }) => event === 'started')), /"ep.serf":"127.0.0.1:\d+"/);
      assert.deepEqual(warnings(), []);
    });

  it('prints to console from logLevel up', async (test) => {
    const info = test.mock.method(console, 'info', () => undefined);
    const debug = test.mock.method(console, 'debug', () => undefined);
    await runNode({ nodeId: 'n1' }, { logger: console });
    assert.ok(info.mock.calls.some((call) => /^funknode: leader n1 in term \d+$/.test(call.arguments.join())));
    assert.equal(debug.mock.callCount(), 0);
    await runNode({ logLevel: 'debug' }, { logger: console });
    assert.match(debug.mock.calls.map((call) => call.arguments).join('\n'), /^funknode: shard map \d+ proposed$/m);
  });

  it('reports a killed leader and the election, also in a test cluster', async (test) => {
    const logs = new Map<FunkNode, string[]>();
    const setup = (node: FunkNode): FunkNodeHooks => {
      const lines: string[] = [];
      logs.set(node, lines);
      return { logger: recordingLogger(lines) };
    };
    const cluster = await startCluster({ setup });
    test.after(() => cluster.stop());
    const leader = cluster.nodes.find(({ role }) => role === 'Leader') as FunkNode;
    const survivor = cluster.nodes.find((node) => node !== leader) as FunkNode;
    const lines = logs.get(survivor) ?? [];
    lines.length = 0;
    await cluster.kill(leader);
    await cluster.advance(30_000);
    const count = (start: string): number => lines.filter((line) => line.startsWith(start)).length;
    assert.equal(count(`warn memberFailed member ${leader.id} has failed`), 1);
    assert.equal(count(`info leaderChanged leader ${survivor.leader} in term`), 1);
    assert.equal(count('info shardsMoved'), 1);
  });

  it('does not warn about the leases of nodes that stop normally, one by one or together', async (test) => {
    const lines: string[] = [];
    const cluster = await startLogged(test, lines);
    for (const node of [...cluster.nodes]) {
      await node.stop();
      await cluster.restart(node);
    }
    await Promise.all(cluster.nodes.map((node) => node.stop()));
    assert.deepEqual(
      lines.filter((line) => line.startsWith('warn leaseLost')),
      [],
    );
  });

  it('warns if the lease expires before a stopping node has handed over its shards', async (test) => {
    const lines: string[] = [];
    const cluster = await startLogged(test, lines);
    const follower = cluster.nodes.find(({ role }) => role === 'Follower') ?? assert.fail();
    await Promise.all([cluster.partition(follower), follower.stop()]);
    assert.match(lines.join('\n'), /^warn leaseLost lease lost during the stop: .* FUNK_OUTCOME_UNKNOWN/m);
  });

  for (const thread of ['own', 'caller'] as const)
    it(`does not hide why a start has failed (thread: ${thread})`, async (test) => {
      const taken = createServer();
      await new Promise<void>((resolve) => taken.listen(0, '127.0.0.1', resolve));
      test.after(() => taken.close());
      const httpEndpoint = `127.0.0.1:${(taken.address() as AddressInfo).port}`;
      const lines: string[] = [];
      await assert.rejects(runNode({ thread, httpEndpoint }, { logger: recordingLogger(lines) }), /in use/);
      assert.doesNotMatch(lines.join('\n'), /^info (?:started|stopping)/m);
    });

  it('does not repeat the lines of the funknode program', async () => {
    const flags = ['--bootstrap', '--in-memory', '--interface', '127.0.0.1', '--log-format', 'json'];
    await using program = new PeerProcess(process.execPath, [openBuild(ROOT).funknode, ...flags]);
    await until(() => program.output.includes('"shardMapChanged"'));
    await program.stop('SIGTERM');
    for (const event of ['started', 'clusterFounded', 'stopping', 'stopped'])
      assert.equal(program.output.split(`"event":"${event}"`).length - 1, 1, event);
  });

  it('is empty without a logger', async (test) => {
    const warnings = captureWarnings(test);
    const printed = (['debug', 'info', 'warn', 'error'] as const).map((name) => test.mock.method(console, name));
    await runNode({});
    assert.deepEqual([warnings(), printed.flatMap(({ mock }) => mock.calls)], [[], []]);
  });

  it('names the accepted loggers', () => {
    assert.throws(() => new FunkNode(OPTIONS, { logger: { log: () => undefined } as never }), {
      code: 'FUNK_INVALID_ARGUMENT',
      message: /hooks.logger must be a pino or NestJS logger, console, or an object with log\(\) and child\(\)/,
    });
  });
});

describe('a security variable in the environment of an embedded node', () => {
  const cases: readonly (readonly [variable: string, value: string, options: NodeOptions, isRefused: boolean])[] = [
    ['FUNKNODE_CA_FILE', 'ca.crt', {}, true],
    ['FUNKNODE_SECURE', 'true', {}, true],
    ['FUNKNODE_TOKEN', 'top-secret', { thread: 'own' }, true],
    ['FUNKNODE_SECURE', 'false', {}, false],
    ['FUNKNODE_TOKEN', '', {}, true],
    ['FUNKNODE_SECURE', 'true', { secure: true, inMemory: false }, false],
  ];
  for (const [variable, value, options, isRefused] of cases)
    it(`${isRefused ? 'prevents' : 'allows'} the start: ${variable}=${value} ${JSON.stringify(options)}`, async (test) => {
      captureWarnings(test);
      process.env[variable] = value;
      test.after(() => delete process.env[variable]);
      const run = runNode(options.secure ? { ...options, dataDir: tempDir('log') } : options);
      const message = new RegExp(`^${variable} is set, but this node would not be secured(?!.*top-secret)`);
      await (isRefused ? assert.rejects(run, { code: 'FUNK_BAD_CONFIG', message }) : run);
    });
});
