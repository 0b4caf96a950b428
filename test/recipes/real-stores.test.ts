/**
 * Tests recipes on real stores, using the example from the manual and lock holders that are killed, suspended, blocked
 * or disconnected for longer than their lease. Cases that need no real process are tested with mock timers in the other
 * files in this directory.
 */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { type Endpoint, FunkNode, formatEndpoint } from '../../src/index.ts';
import { coordination } from '../../src/recipes.ts';
import { Scratch } from '../e2e/support/node-process.ts';
import { SeverableProxy } from '../e2e/support/severable-proxy.ts';
import { EtcdMembers } from '../peers/etcd-members.ts';
import { PeerProcess, skipWithout } from '../peers/peer.ts';
import { until } from '../support/until.ts';
import { ROOT } from '../tools/source-tree.ts';

/** The shortest TTL that etcd grants. */
const TTL_MS = 2_000;
const WAIT_TIMEOUT_MS = 60_000;

describe('recipes under process faults', {
  concurrency: true,
}, () => {
  it('let only one process work at a time on etcd', { skip: skipWithout('etcd') }, async () => {
    await using scratch = new Scratch();
    await using etcd = await EtcdMembers.start(scratch.directory, 1);
    const [url = ''] = etcd.urls;
    await Promise.all([holders(url), cutOff(url)]);
  });

  it('let only one process work at a time on an embedded or remote funknode, and run as documented', async () => {
    const clusterName = `recipes-${process.pid}`;
    await using node = new FunkNode({ clusterName, interface: '127.0.0.1', inMemory: true, bootstrap: true });
    await assert.rejects(coordination(node, { namespace: 'x' }).lock('one'), { code: 'FUNK_NOT_RUNNING' });
    await node.start();
    await node.ready();
    await using shared = coordination(node, { namespace: 'same process' });
    assert.equal((await shared.lock('one')).held(), true);
    const url = `http://${formatEndpoint(node.view().endpoints.get('ep.client') as Endpoint)}`;
    await Promise.all([example(url), holders(url)]);
  });
});

async function example(url: string): Promise<void> {
  const { lines, ended } = begin('examples/recipes.js', url);
  await until('the example ends', ended, WAIT_TIMEOUT_MS);
  assert.equal(lines.at(-1), 'done', lines.join('\n'));
}

/**
 * Suspends the first holder, blocks the second's event loop, and kills the third. Each time, the next holder takes
 * over, and no earlier holder resumes work.
 */
async function holders(url: string): Promise<void> {
  const begun: ReturnType<typeof begin>[] = [];
  const next = async (how: string): Promise<ReturnType<typeof begin>> => {
    const holder = begin('test/recipes/programs/lock-holder.js', url, `${TTL_MS}`, how);
    begun.push(holder);
    await until(`one that ${how} has the lock`, () => holder.lines.length > 0 || 'not yet', WAIT_TIMEOUT_MS);
    return holder;
  };
  try {
    const stopped = await next('is stopped');
    stopped.process.signal('SIGSTOP');
    const blocked = await next('blocks');
    const killed = await next('is killed');
    await killed.process.stop('SIGKILL');
    await using shared = coordination(url, { namespace: 'holders', ttlMs: TTL_MS });
    const lock = await shared.lock('one', { timeoutMs: WAIT_TIMEOUT_MS });
    stopped.process.signal('SIGCONT');
    for (const [{ lines }, word] of [
      [stopped, 'lost FUNK_LOST'],
      [blocked, 'lost FUNK_LOST'],
      [blocked, 'after the block: false'],
    ] as const)
      await until(`the loser says "${word}"`, () => lines.includes(word) || lines.join('\n'), WAIT_TIMEOUT_MS);
    const spans = begun.map(({ lines }) => spanOf(lines));
    for (const [at, { token, from }] of spans.entries()) {
      const before = spans[at - 1] ?? { token: 0, to: 0 };
      assert.ok(token > before.token && from >= before.to, JSON.stringify(spans));
    }
    assert.ok(lock.token > (spans.at(-1)?.token ?? 0));
  } finally {
    await Promise.all(begun.map(({ process }) => process.stop('SIGKILL')));
  }
}

/** Disconnects a holder so that its connections stay open but no data gets through. */
async function cutOff(url: string): Promise<void> {
  await using line = await SeverableProxy.to(Number(new URL(url).port));
  await using away = coordination(`127.0.0.1:${line.port}`, { namespace: 'cut', ttlMs: TTL_MS });
  await using here = coordination(url, { namespace: 'cut', ttlMs: TTL_MS });
  const lock = await away.lock('one');
  line.cut();
  const next = await here.lock('one', { timeoutMs: WAIT_TIMEOUT_MS });
  assert.deepEqual([lock.held(), lock.signal.reason.code], [false, 'FUNK_LOST']);
  assert.ok(next.token > lock.token);
}

function begin(program: string, ...args: readonly string[]) {
  const process_ = new PeerProcess(process.execPath, [join(ROOT, 'dist', program), ...args]);
  const { lines } = process_;
  return { process: process_, lines, ended: (): string | true => process_.hasEnded || lines.join('\n') };
}

/** Returns a holder's token, and the first and last times at which it reported working. */
function spanOf(lines: readonly string[]): { readonly token: number; readonly from: number; readonly to: number } {
  const words = lines.filter((line) => line.startsWith('works')).map((line) => line.split(' ').map(Number));
  return { token: words[0]?.[1] ?? 0, from: words[0]?.[2] ?? 0, to: words.at(-1)?.[2] ?? 0 };
}
