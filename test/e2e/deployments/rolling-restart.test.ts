/** Tests that gracefully stopping a real voter is never less safe than a crash (raft.md 9.6, I-35). */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { budget } from '../../budget.ts';
import { Chance } from '../../sim/world/chance.ts';
import { until } from '../../support/until.ts';
import { type NodeProcess, E2E_TIMEOUT_MS, settled } from '../support/node-process.ts';
import { kill } from '../support/program-runs.ts';
import { IDS, type Security, ThreeVoters, Writer } from './support/three-voters.ts';

/** The number of single-node restarts. */
const RESTARTS: number = budget({ full: 3, long: 50 });
const SECURITIES: readonly Security[] = budget({ full: ['plain'], long: ['plain', 'secured'] });

async function takePermit(three: ThreeVoters, id: string): Promise<void> {
  const acquire = async (): Promise<string | true> => {
    const { code, err } = await three.funkctl(id, 'restart-permit', 'acquire', '--holder', 'test');
    return code === 0 || err;
  };
  await until(`a restart permit for ${id}`, acquire, E2E_TIMEOUT_MS);
}

/** Returns the voter counts that any process has logged since the cluster first had three voters. */
function loggedVoterCounts(three: ThreeVoters): number[] {
  const counts = three.started.flatMap(({ lines }, place) => {
    const changes = lines.filter(({ event }) => event === 'configurationChanged');
    const sizes = changes.map(({ fields }) => (fields['voters'] as string[]).length);
    return place < IDS.length ? sizes.slice(sizes.indexOf(3)) : sizes;
  });
  return [...new Set(counts)];
}

for (const security of SECURITIES)
  describe(`three declared voters, ${security}`, () => {
    it('serve whenever two are running and never acknowledge a write stored on one disk, even with a crash during each restart', async (t) => {
      await using three = new ThreeVoters([security === 'plain' ? '--bootstrap-expect=3' : '--min-voters=3']);
      await three.startAll(security);
      await settled(three.running, { voters: 3 });
      await using writer = new Writer(three);
      const chance = new Chance(1, 'restarts');
      for (let round = 0; round < RESTARTS; round++) {
        const restarted = IDS[round % IDS.length] as string;
        const crashed = chance.pick(IDS.filter((id) => id !== restarted)) as string;
        await takePermit(three, restarted);
        const stopped = three.stop(restarted);
        if (round % 2 === 0) {
          await stopped;
          await writer.assertServing(`while ${restarted} is stopped`);
        } else await sleep(chance.between(0, 1_500));
        await Promise.all([kill(three.node(crashed)), stopped]);
        assert.equal(await writer.write(), false, 'one node alone acknowledges no write');
        three.start(restarted);
        await writer.assertServing(`after ${restarted} has returned and ${crashed} has crashed`);
        three.start(crashed);
        await settled(three.running, { voters: 3 });
      }
      assert.deepEqual(loggedVoterCounts(three), [3]);
      assert.match((await three.funkctl('n1', 'status')).out, /^Min\. voters: +3$/m);
      t.diagnostic(`${RESTARTS} restarts, ${writer.acknowledged.length} acknowledged writes`);
    });

    it('re-form the cluster from any two nodes after all were stopped, together or one at a time', async () => {
      await using three = new ThreeVoters([security === 'plain' ? '--bootstrap-expect=3' : '--min-voters=3']);
      await three.startAll(security);
      const { clusterId } = await settled(three.running, { voters: 3 });
      for (const [round, absent] of IDS.entries()) {
        if (round === 1) for (const id of ['n1', 'n3', 'n2']) await three.stop(id);
        else await Promise.all(IDS.map((id) => three.stop(id)));
        for (const id of IDS) if (id !== absent) three.start(id);
        assert.equal((await settled(three.running, { voters: 3 })).clusterId, clusterId);
        const { status } = await (await (three.running[0] as NodeProcess).client()).status();
        assert.deepEqual(
          status.features.flatMap(({ lagging }) => lagging),
          [],
          `${absent} holds back no feature`,
        );
        three.start(absent);
        await settled(three.running, { voters: 3 });
      }
    });
  });

describe('three undeclared voters', () => {
  it('shrink only when a stop would otherwise lose the quorum, report it, and grow back', async () => {
    await using three = new ThreeVoters([]);
    await three.startAll();
    await settled(three.running, { voters: 3 });
    const last = three.node('n1');
    await three.stop('n3');
    await settled(three.running, { voters: 3 });
    assert.doesNotMatch((await three.funkctl('n1', 'status')).out, /Shrunk/);
    await three.stop('n2');
    await settled([last], { voters: 1 });
    await last.waitFor('the warning', ({ fields }) => /shrank from 3 voters to 1/.test(String(fields['msg'])));
    assert.match((await three.funkctl('n1', 'status')).out, /^Shrunk: +from 3 voters to 1/m);
    for (const id of ['n2', 'n3']) three.start(id);
    await settled(three.running, { voters: 3 });
    assert.doesNotMatch((await three.funkctl('n1', 'status')).out, /Shrunk/);
  });
});
