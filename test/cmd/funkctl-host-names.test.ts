/** Tests host names in the arguments and the output of `funkctl`, against servers with fake nodes. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { FakeMember } from '../fake-node-handle.ts';
import { clusterOfTwo } from '../servers/management/cluster-of-two.ts';
import { runHosted } from './funkctl-program.ts';

const [WEB3, OLD, NEW, IMPOSTOR] = ['3', 'a', 'b', 'c'].map((digit) => digit.repeat(16)) as [
  string,
  string,
  string,
  string,
];
const MEMBERS: readonly FakeMember[] = [
  { name: WEB3, tags: { 'fn.host': 'Web3' } },
  { name: OLD, status: 'failed', tags: { 'fn.host': 'web4' } },
  { name: NEW, raft: '', tags: { 'fn.host': 'web4' } },
  { name: IMPOSTOR, raft: '', tags: { 'fn.host': 'n2' } },
];

it('takes a host name that identifies one node, and prefers an ID', async () => {
  await using cluster = await clusterOfTwo(MEMBERS);
  const { address, handle } = cluster.leader;
  const asked: string[] = [];
  const record = ({ node }: { readonly node: string }): undefined => void asked.push(node);
  Object.assign(handle.answers, { removeNode: record, addNode: record, takePermit: record });
  const rows: readonly (readonly [command: string, node: string])[] = [
    ['node rm web3', WEB3],
    ['node add Web3', WEB3],
    ['node rm n2', 'n2'],
    ['node rm web9', 'web9'],
    ['restart-permit acquire --node web4', NEW],
  ];
  for (const [command, node] of rows) {
    const { code, err } = await runHosted(['-e', address, ...command.split(' ')]);
    assert.deepEqual([code, asked.splice(0)], [0, [node]], `${command}: ${err}`);
  }
  for (const command of ['node rm web4', 'force-leave web4', 'shards set --exclude web4']) {
    const { code, err } = await runHosted(['-e', address, ...command.split(' ')]);
    assert.deepEqual([code, asked], [1, []]);
    assert.match(err, new RegExp(`host name web4, so specify an ID: ${OLD} \\(failed, .*${NEW} \\(alive, `));
  }
});

it('adds the host after the existing columns, except in the format of Easegress', async () => {
  await using cluster = await clusterOfTwo(MEMBERS);
  const output = async (...args: string[]): Promise<string> =>
    (await runHosted(['-e', cluster.leader.address, ...args])).out;
  assert.match(
    await output('members'),
    new RegExp(`^NAME +ROLE +AGE +STATE +API-ADDR +HEARTBEAT HOST\n${WEB3} .* Web3\n`),
  );
  assert.match(await output('nodes'), new RegExp(`^ +${WEB3} Voter +alive +Web3$`, 'm'));
  assert.match(await output('get', 'member', 'web3'), new RegExp(`HEARTBEAT\n${WEB3} primary .*(ago|unknown)\n$`));
});
