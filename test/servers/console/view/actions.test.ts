/** Tests that each console action has the same effect as the command that it displays. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { after, before, describe, it } from 'node:test';
import type { Action, CallAction } from '../../../../src/servers/console/view/action.ts';
import { actionsFor, weightAction } from '../../../../src/servers/console/view/actions.ts';
import { toMemberRows } from '../../../../src/servers/console/view/member-rows.ts';
import {
  defaultWeightAction,
  endResizeAction,
  includeAction,
  pauseAction,
  pinAction,
  releaseAction,
  resizeAction,
  resumeAction,
  parseShardSpan,
  unpinAction,
} from '../../../../src/servers/console/view/placement-actions.ts';
import { DEFAULT_SHARD_SETTINGS } from '../../../../src/model/shards/shard-settings.ts';
import { type FakeCall, FakeNodeHandle, fakeView } from '../../../fake-node-handle.ts';
import { type ServedNode, serve } from '../../management/cluster-of-two.ts';
import { runHosted } from '../../../cmd/funkctl-program.ts';
import { pictureOf } from './cluster-states.ts';
import { shellWord } from '../../../../src/model/text/printed-text.ts';

const view = fakeView({ id: 'n1', leader: 'n1' });
const [row] = toMemberRows(pictureOf(view));
const facts = pictureOf({ ...view, shardSettings: DEFAULT_SHARD_SETTINGS });
const DRAINED = { shards: 0, tags: { 'fn.drained': 'yes' } };
const caller = { address: '127.0.0.1:5', certificate: undefined, sent: () => undefined };
const READS = ['planShards', 'copy'];

describe('console actions', () => {
  let node: ServedNode;
  before(async () => {
    node = await serve(new FakeNodeHandle(view, { configureShards: () => DEFAULT_SHARD_SETTINGS }));
    // The handlers are loaded on the first request. On a busy machine, this takes longer than funkctl's connection
    // timeout.
    await node.server.callLocally({ method: 'funk.v1.Node/GetStatus', request: {}, caller });
  });
  after(() => node.server.close());

  /** Returns the calls that the node receives while `act` runs. */
  async function changesOf(act: () => Promise<unknown>): Promise<readonly FakeCall[]> {
    const from = node.handle.calls.length;
    node.handle.change(view);
    await act();
    return node.handle.calls.slice(from).filter(({ name }) => !READS.includes(name));
  }

  it('have the same effect as their commands', async () => {
    assert.ok(row !== undefined);
    const reason = "Ann's new switch; rack 2";
    const actions: readonly Action[] = [
      ...actionsFor(row, facts),
      ...actionsFor(
        { ...row, ...DRAINED },
        { ...facts, node: { ...facts.node, permit: { holder: 'n1', node: 'n1' } } },
      ),
      weightAction('n2', 0.5),
      defaultWeightAction('n2'),
      includeAction('n2'),
      pinAction({ from: 0, to: 9 }, 'n3'),
      unpinAction({ from: 7, to: 7, node: 'n3' }),
      resizeAction(200),
      endResizeAction('done', 200),
      endResizeAction('abort', 200),
      pauseAction({ holder: 'ann b', reason, time: '2h', forMs: 7_200_000 }, []),
      resumeAction('ann b'),
    ];
    for (const { name, command, method, request } of actions as CallAction[]) {
      // Split the command into arguments with a real shell.
      const words = execFileSync('sh', ['-c', `printf '%s\\n' ${command}`], { encoding: 'utf8' });
      const [program, ...args] = words.trimEnd().split('\n');
      assert.equal(program, 'funkctl');
      const byCommand = await changesOf(async () => {
        const { code, err } = await runHosted(['-e', node.address, '--timeout', '60s', ...args]);
        assert.equal(code, 0, `${command}: ${err}`);
      });
      const byPage = await changesOf(async () => {
        const answer = await node.server.callLocally({ method, request, caller });
        assert.equal(answer.kind, 'done', `${name}: ${JSON.stringify(answer)}`);
      });
      assert.ok(byPage.length > 0, name);
      assert.deepEqual(byPage, byCommand, command);
    }
  });

  it('release a lock only if the same process still holds it', async () => {
    const put = { key: Buffer.from('a/.lock/x/5-1'), value: Buffer.from('w1') };
    const change = (method: string, request: object) => node.server.callLocally({ method, request, caller });
    await change('funk.v1.Kv/Put', put);
    const told = { key: 'a/.lock/x/5-1', keyBase64: put.key.toString('base64'), standing: 'has', by: 'w1' } as const;
    const late = releaseAction('lock x', { ...told, token: 9 }, { kind: 'lock', places: [] });
    const now = releaseAction('lock x', { ...told, token: 2 }, { kind: 'lock', places: [] });
    assert.equal(now.command, 'funkctl kv del a/.lock/x/5-1');
    const succeeded = async (action: Action): Promise<unknown> => {
      const { method, request } = action as CallAction;
      const answer = await change(method, request);
      return answer.kind === 'done' && (answer.response as { readonly succeeded: boolean }).succeeded;
    };
    assert.deepEqual([await succeeded(late), await succeeded(now), await succeeded(now)], [false, true, false]);
  });

  it('preview where shards would move when a node is undrained', () => {
    assert.ok(row !== undefined);
    const undrain = actionsFor({ ...row, ...DRAINED }, facts).find(({ name }) => name === 'Undrain');
    assert.deepEqual(undrain?.plan, { joined: ['n1'] });
  });

  it('offer to include an excluded node, but not to undrain it', () => {
    assert.ok(row !== undefined && facts.node.settings !== null);
    const actions = actionsFor(
      { ...row, shards: 0 },
      { ...facts, node: { ...facts.node, settings: { ...facts.node.settings, excluded: ['n1'] } } },
    );
    assert.deepEqual(
      actions.map(({ name }) => name),
      ['Include', 'Step down', 'Acquire restart permit', 'Remove'],
    );
  });

  it('parse shard ranges as users type them, and quote names for the shell', () => {
    assert.deepEqual(parseShardSpan(' 0 - 99', 100), { from: 0, to: 99 });
    assert.deepEqual(parseShardSpan('7', 100), { from: 7, to: 7 });
    for (const wrong of ['', 'x', '9-7', '100', '5-100', '-1'])
      assert.equal(parseShardSpan(wrong, 100), undefined, wrong);
    assert.equal(shellWord("it's"), `"it's"`);
  });
});
