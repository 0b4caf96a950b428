/** Tests a series of deployments of real nodes with ephemeral disks, under writes and without an operator. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { describe, it } from 'node:test';
import { randomBelow } from '../../../src/base/random.ts';
import { connectKv, type KvClient } from '../../../src/client.ts';
import { budget } from '../../budget.ts';
import { until } from '../../support/until.ts';
import { E2E_TIMEOUT_MS, type NodeProcess, settled } from '../support/node-process.ts';
import { OwnerProbe } from './support/owner-probe.ts';
import { kill } from '../support/program-runs.ts';
import { testRandom } from '../support/test-random.ts';
import { ThreeVoters, Writer } from './support/three-voters.ts';

const VALUES: number = budget({ full: 120, long: 400 });
const VALUE_BYTES = 250_000;
const DEPLOYMENTS: number = budget({ full: 5, long: 20 });
const KINDS = ['blue/green', 'rolling', 'surge', 'autoscaling', 'host replacement'] as const;

class Deployer {
  readonly probe: OwnerProbe = new OwnerProbe();
  readonly #cluster: ThreeVoters;
  readonly #random = testRandom('deployments');
  #lastId = 3;

  constructor(cluster: ThreeVoters) {
    this.#cluster = cluster;
    for (const node of cluster.running) void this.probe.watch(node);
  }

  pick(): NodeProcess {
    const { running } = this.#cluster;
    return running[randomBelow(this.#random, running.length)] as NodeProcess;
  }

  async deploy(kind: (typeof KINDS)[number]): Promise<void> {
    const old = this.#cluster.running;
    if (kind === 'blue/green') {
      await Promise.all(old.map(() => this.add()));
      await Promise.all(old.map((node) => this.#stop(node)));
    } else if (kind === 'autoscaling') {
      await Promise.all([this.add(), this.add()]);
      for (let count = 0; count < 2; count++) await this.#stop(this.pick());
    } else if (kind === 'host replacement') {
      const node = this.pick();
      await this.crash(node);
      await this.add(node.id);
    } else
      for (const node of old) {
        if (kind === 'surge') await this.add();
        await this.#stop(node);
        if (kind === 'rolling') await this.add(node.id);
      }
  }

  async add(id = `n${++this.#lastId}`): Promise<void> {
    const node = this.#cluster.add(id);
    void this.probe.watch(node);
    await node.waitForState('Operational');
  }

  async crash(node: NodeProcess): Promise<void> {
    await kill(node);
    this.#cluster.wipe(node.id);
  }

  /** Waits until every running node has a vote. */
  async settle(): Promise<void> {
    const { running } = this.#cluster;
    const votes = ({ lines }: NodeProcess): boolean =>
      /Leader|Follower/.test(String(lines.findLast(({ event }) => event === 'roleChanged')?.fields['to']));
    await until('three voters', () => running.find((node) => !votes(node))?.output ?? true, E2E_TIMEOUT_MS);
    await settled(running, { voters: 3 });
  }

  async #stop({ id }: NodeProcess): Promise<void> {
    await this.#cluster.stop(id);
    this.#cluster.wipe(id);
  }
}

async function connect(node: NodeProcess): Promise<KvClient> {
  const { credentials } = node;
  return connectKv(await node.endpoint('ep.clusterfunk.management'), credentials && { credentials });
}

describe('mixed deployments, each followed by a crash', () => {
  for (const security of ['plain', 'secured'] as const)
    it(`lose no write and never give a shard two owners (${security})`, async (t) => {
      await using cluster = new ThreeVoters(['--voters=3', '--min-voters=3', '--raft-profile=steady']);
      await cluster.startAll(security);
      const { clusterId } = await settled(cluster.running, { voters: 3 });
      const deployer = new Deployer(cluster);
      {
        await using kv = await connect(deployer.pick());
        for (let at = 0; at < VALUES; at++)
          await kv.put(`bulk/${at}`, randomBytes(VALUE_BYTES), { timeoutMs: E2E_TIMEOUT_MS });
      }
      await using writer = new Writer(cluster);
      for (let round = 0; round < DEPLOYMENTS; round++) {
        const kind = KINDS[round % KINDS.length] ?? assert.fail();
        await deployer.deploy(kind);
        await deployer.settle();
        await writer.assertServing(`after ${kind}`);
        const victim = deployer.pick();
        await deployer.crash(victim);
        await writer.assertServing(`after ${kind} and a crash`);
        await deployer.add(victim.id);
        await deployer.settle();
      }
      assert.equal((await settled(cluster.running)).clusterId, clusterId);
      await using kv = await connect(deployer.pick());
      assert.equal((await kv.range({ prefix: 'bulk/' }, { limit: 1 })).count, VALUES);
      const { ownerships } = deployer.probe.register.figures();
      t.diagnostic(
        `${writer.acknowledged.length} writes, ${ownerships} ownerships, ${cluster.started.length} processes`,
      );
      assert.deepEqual(deployer.probe.register.conflicts(), []);
      assert.ok(ownerships > DEPLOYMENTS);
    });
});
