import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { utf8 } from '../../src/base/bytes.ts';
import { budget } from '../budget.ts';
import { until } from '../support/until.ts';
import { SerfOnSockets } from './serf-on-sockets.ts';
import { pause, PeerProcess, skipWithout } from './peer.ts';
import { freePort } from '../support/ports.ts';
import { SerfAgent } from './serf-agent.ts';

const QUIET_MS = budget({ full: 8_000, long: 600_000 });

/**
 * With LAN timing, a member is declared dead after about ten seconds, or after at most 24 s if no other member confirms
 * the suspicion.
 */
const FAILURE_MS = 60_000;
/**
 * Gossip can miss a member, which then relies on push/pull. That runs every 30 s with a random member, which may not
 * have the update either.
 */
const HEALED_MS = 150_000;
const REPEAT_MS = 3_000;

describe('a cluster of real Serf agents and funknode’s Serf implementation', {
  skip: skipWithout('serf'),
  timeout: QUIET_MS + 420_000,
}, () => {
  const agents = new Map<string, SerfAgent>();
  const nodes = new Map<string, SerfOnSockets>();

  const agent = (name: string): SerfAgent => agents.get(name) ?? assert.fail(`no agent ${name}`);
  const node = (name: string): SerfOnSockets => nodes.get(name) ?? assert.fail(`no node ${name}`);

  async function startAgent(name: string, args: readonly string[] = [], at?: SerfAgent['address']): Promise<void> {
    agents.set(name, await SerfAgent.start(name, args, at));
  }

  async function startNode(name: string, at?: SerfOnSockets['address']): Promise<void> {
    const address = at ?? { host: '127.0.0.1', port: await freePort() };
    const tags = new Map([
      ['fn.role', 'voter'],
      ['ep.http', `127.0.0.1:${address.port}`],
    ]);
    nodes.set(name, await SerfOnSockets.start({ name, address, tags }));
  }

  /** Waits until all `viewers` list exactly `statuses`, a sorted list of `name:status`. */
  async function everyoneSees(statuses: string, viewers: readonly string[], timeoutMs = HEALED_MS): Promise<void> {
    const wanted = statuses.split(' ').sort().join(' ');
    for (const viewer of viewers) {
      await until(
        `${viewer} sees ${wanted}`,
        async () => {
          const shell = nodes.get(viewer);
          const seen =
            shell === undefined
              ? await agent(viewer).statuses()
              : shell.serf
                  .members()
                  .map(({ name, status }) => `${name}:${status}`)
                  .sort()
                  .join(' ');
          return seen === wanted ? true : seen;
        },
        timeoutMs,
      );
    }
  }

  /**
   * Repeats the force-leave of f3 and s3 until it is visible, because gossip can miss a member and push/pull does not
   * carry `prune`.
   */
  async function forceLeaveUntil(prune: boolean, statuses: string, viewers: readonly string[]): Promise<void> {
    for (let attempt = 1; ; attempt += 1) {
      await agent('s1').cli('force-leave', ...(prune ? ['-prune'] : []), 'f3');
      await node('f1').ask((requestId) => ({ kind: 'forceLeave', requestId, node: 's3', prune }));
      try {
        return await everyoneSees(statuses, viewers, REPEAT_MS);
      } catch (error) {
        if (attempt === 5) throw error;
      }
    }
  }

  before(async () => {
    await Promise.all([startAgent('s1', ['-tag', 'role=db']), startNode('f1'), startNode('f2')]);
  });

  after(async () => {
    await Promise.all([...agents.values()].map((peer) => peer.kill()));
    await Promise.all([...nodes.values()].map((shell) => shell.close()));
  });

  it('forms when nodes join an agent and agents join a node, and propagates all tags', async () => {
    assert.deepEqual(await node('f1').join(agent('s1').address), { kind: 'joined', count: 1, errors: [] });
    const { host, port } = node('f1').address;
    await startAgent('s2', ['-tag', 'dc=west', `-join=${host}:${port}`]);
    await node('f2').join(agent('s2').address);
    await everyoneSees('f1:alive f2:alive s1:alive s2:alive', ['s1', 's2', 'f1', 'f2']);
    for (const name of ['s1', 's2']) {
      const members = new Map((await agent(name).members()).map((member) => [member.name, member]));
      assert.deepEqual(members.get('f1')?.tags, { 'fn.role': 'voter', 'ep.http': `127.0.0.1:${port}` });
      assert.equal(members.get('f1')?.addr, `${host}:${port}`);
    }
    for (const name of ['f1', 'f2']) {
      assert.deepEqual(node(name).serf.member('s1')?.tags, new Map([['role', 'db']]));
      assert.deepEqual(node(name).serf.member('s2')?.tags, new Map([['dc', 'west']]));
    }
  });

  it('propagates tag changes from either side', async () => {
    node('f2').give({ kind: 'setTags', tags: new Map([['color', 'red']]) });
    await agent('s1').cli('tags', '-set', 'role=web');
    const roleOf = (): string => node('f1').serf.member('s1')?.tags.get('role') ?? 'none';
    await until('f1 sees the new role', () => (roleOf() === 'web' ? true : roleOf()), 45_000);
    await until(
      's1 sees the new color',
      async () => {
        const tags = (await agent('s1').members()).find(({ name }) => name === 'f2')?.tags;
        return tags?.['color'] === 'red' && tags['fn.role'] === undefined ? true : JSON.stringify(tags);
      },
      60_000,
    );
  });

  it('acknowledges queries, including filtered and internal ones, and propagates user events', async () => {
    const reachability = await agent('s1').cli('reachability');
    assert.match(reachability, /Successfully contacted all live nodes/);
    const filtered = await agent('s1').cli('query', '-format=json', '-timeout=2s', '-tag', 'color=^re[d]$', 'uptime');
    const { Acks } = JSON.parse(filtered) as { readonly Acks: readonly string[] };
    assert.deepEqual(Acks, ['f2']);
    const relayed = await agent('s2').cli('query', '-format=json', '-timeout=2s', '-relay-factor=2', 'uptime');
    assert.deepEqual([...(JSON.parse(relayed) as { readonly Acks: readonly string[] }).Acks].sort(), [
      'f1',
      'f2',
      's1',
      's2',
    ]);
    await agent('s1').cli('event', 'deploy', 'v1');
    await until('the event reaches s2', () => /deploy/.test(agent('s2').log) || 'not in its log', 45_000);
    for (const name of ['f1', 'f2']) {
      assert.ok(node(name).serf.stats.queryClock > 3, 'queries were witnessed');
      await until(`${name} witnesses the event`, () => node(name).serf.stats.eventClock > 1 || 'not yet', 45_000);
    }
  });

  it('sends user events and queries to agents, and receives their acks', async () => {
    const payload = utf8('v2');
    const sent = await node('f1').ask((requestId) => ({
      kind: 'userEvent',
      requestId,
      name: 'release',
      payload,
      coalesce: false,
    }));
    assert.deepEqual(sent, { kind: 'done' });
    for (const name of ['s1', 's2'])
      await until(
        `the event reaches ${name}`,
        () => /user-event: release/.test(agent(name).log) || 'not in its log',
        45_000,
      );
    const parameters = { name: 'load', payload, wantsAck: true, relayFactor: 1, timeoutMs: 2_000 };
    const ended = await node('f1').ask((requestId) => ({ kind: 'query', requestId, query: 1, parameters }));
    assert.deepEqual(ended, { kind: 'queryEnded', acks: 4, responses: 0 });
    const acks = node('f1').events.flatMap((event) => (event.kind === 'queryAck' ? [event.from] : []));
    assert.deepEqual(acks.sort(), ['f1', 'f2', 's1', 's2']);
  });

  it('has no false failures, and logs no warnings while it is idle', async () => {
    for (const peer of agents.values()) peer.beginQuiet();
    await pause(QUIET_MS);
    await everyoneSees('f1:alive f2:alive s1:alive s2:alive', ['s1', 's2', 'f1', 'f2']);
    for (const peer of agents.values()) assert.deepEqual(peer.trouble(), [], peer.name);
    for (const shell of nodes.values()) {
      assert.deepEqual(
        shell.events.filter(({ kind }) => /^member(Left|Failed|Reaped)$|Conflict|Refused|dropped/.test(kind)),
        [],
      );
    }
  });

  it('shows members that leave gracefully as left', async () => {
    await Promise.all([agent('s2').leave(), node('f2').leave()]);
    await everyoneSees('f1:alive f2:left s1:alive s2:left', ['s1', 'f1']);
    assert.deepEqual(agent('s1').trouble(), []);
  });

  it('readmits members that had left', async () => {
    await startAgent('s2', [`-join=${node('f1').address.host}:${node('f1').address.port}`], agent('s2').address);
    // Restart them one at a time. Updates are not gossiped to members that are believed to have left, so if two return
    // at the same time, one may not learn of the other until the next push/pull, up to half a minute later.
    await everyoneSees('f1:alive f2:left s1:alive s2:alive', ['s1', 'f1']);
    await startNode('f2', node('f2').address);
    await node('f2').join(agent('s1').address);
    await everyoneSees('f1:alive f2:alive s1:alive s2:alive', ['s1', 's2', 'f1', 'f2']);
  });

  it('shows killed members as failed, readmits two of them, and forgets the others after force-leave', async () => {
    const joinOurs = `-join=${node('f1').address.host}:${node('f1').address.port}`;
    await Promise.all([startNode('f3'), startAgent('s3', [joinOurs]), startNode('f4'), startNode('f5')]);
    for (const name of ['f3', 'f4', 'f5']) await node(name).join(agent('s1').address);
    await everyoneSees(`${'f1 f2 f3 f4 f5 s1 s2 s3'.split(' ').join(':alive ')}:alive`, ['s1', 'f1', 's2', 'f2']);

    // Keep half of the members running, because Lifeguard waits longer when there are fewer members to confirm a
    // suspicion.
    const stayed = 'f1:alive f4:alive f5:alive s1:alive';
    await Promise.all([agent('s2').kill(), agent('s3').kill(), node('f2').close(), node('f3').close()]);
    await everyoneSees(`${stayed} f2:failed f3:failed s2:failed s3:failed`, ['s1', 'f1'], FAILURE_MS);

    await startAgent('s2', [joinOurs], agent('s2').address);
    await everyoneSees(`${stayed} f2:failed f3:failed s2:alive s3:failed`, ['s1', 'f1']);
    await startNode('f2', node('f2').address);
    await node('f2').join(agent('s1').address);
    // A new member does not know about the failed members.
    await everyoneSees(`${stayed} f2:alive f3:failed s2:alive s3:failed`, ['s1', 'f1']);
    await everyoneSees(`${stayed} f2:alive s2:alive`, ['s2', 'f2']);

    await forceLeaveUntil(false, `${stayed} f2:alive f3:left s2:alive s3:left`, ['s1', 'f1']);
    await forceLeaveUntil(true, `${stayed} f2:alive s2:alive`, ['s1', 's2', 'f1', 'f2']);
  });

  it('stops a second agent with the same name, and keeps the first', async () => {
    const bind = await freePort();
    const rpc = await freePort();
    const { host, port } = node('f1').address;
    const args = [
      'agent',
      '-node=s1',
      `-bind=127.0.0.1:${bind}`,
      `-rpc-addr=127.0.0.1:${rpc}`,
      `-join=${host}:${port}`,
    ];
    const twin = new PeerProcess('serf', args);
    try {
      await until('the twin gives up', () => twin.hasEnded || 'it still runs', 45_000);
      assert.match(twin.lines.join('\n'), /minority in name conflict resolution/);
      assert.ok((await agent('s1').statuses()).includes('f1:alive'));
      assert.equal(node('f1').serf.member('s1')?.address.port, agent('s1').address.port);
    } finally {
      await twin.stop();
    }
  });
});
