/**
 * Tests that a node and a real Serf agent can rejoin from each other's snapshot files after being killed. See
 * serf-wire.md 19.1.
 */
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { formatEndpoint } from '../../src/model/endpoint.ts';
import { tempDir } from '../support/temp-dir.ts';
import { until } from '../support/until.ts';
import { FunknodeProgram } from './funknode-program.ts';
import { skipWithout } from './peer.ts';
import { SerfAgent } from './serf-agent.ts';

describe('gossip snapshot files', { skip: skipWithout('serf') }, () => {
  it('are interchangeable between a node and an agent, and let a killed process rejoin without operator action', async () => {
    const folder = tempDir('snapshots');
    const file = (name: string): string => join(folder, name);
    const running: { kill(): Promise<void> }[] = [];
    const agent = async (name: string, args: readonly string[], at?: SerfAgent['address']): Promise<SerfAgent> => {
      const started = await SerfAgent.start(name, args, at);
      running.push(started);
      return started;
    };
    const node = async (name: string, args: readonly string[]): Promise<FunknodeProgram> => {
      const started = await FunknodeProgram.start(name, args);
      running.push(started);
      return started;
    };
    try {
      const s1 = await agent('s1', []);
      const seed = formatEndpoint(s1.address);
      const ours = ['--role', 'non-member', '--snapshot', file('ours')];
      const f1 = await node('f1', [...ours, '--join', seed]);
      const s2 = await agent('s2', [`-join=${seed}`, `-snapshot=${file('theirs')}`]);
      const sees = async (expected: string): Promise<void> =>
        until(expected, async () => ((await s1.statuses()) === expected ? true : await s1.statuses()), 40_000);
      await sees('f1:alive s1:alive s2:alive');
      // An agent flushes its snapshot only on a new event, and at most every half second.
      await until(
        'both files know s1',
        async () => {
          await s2.cli('event', '-coalesce=false', 'tick');
          return await knowEachOther(file);
        },
        60_000,
      );
      await Promise.all([f1.kill(), s2.kill()]);
      // Start each program from the other's file, without a join address.
      await node('f2', ['--role', 'non-member', '--snapshot', file('theirs')]);
      await agent('s3', [`-snapshot=${file('ours')}`]);
      await until(
        's1 sees both',
        async () => (/f2:alive.*s3:alive/.test(await s1.statuses()) ? true : await s1.statuses()),
        40_000,
      );
      assert.deepEqual(
        s1.trouble().filter((line) => /\[ERR\]/.test(line)),
        [],
      );
    } finally {
      await Promise.all(running.map((one) => one.kill()));
    }
  });
});

async function knowEachOther(file: (name: string) => string): Promise<true | string> {
  const texts = await Promise.all(['ours', 'theirs'].map((name) => readFile(file(name), 'utf8').catch(() => '')));
  return texts.every((text) => /^alive: s1 /m.test(text)) || texts.join('|');
}
