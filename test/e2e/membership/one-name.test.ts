/** Tests that machines on a LAN whose secrets differ do not run two clusters with one name, or else report it. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { itInSoak } from '../../support/soak-only.ts';
import type { SpawnedProcess } from '../../support/spawned-process.ts';
import { until } from '../../support/until.ts';
import { BUILD, Lan, logs, pressCtrlC } from '../support/lan.ts';
import { E2E_TIMEOUT_MS } from '../support/node-process.ts';
import { addressOf, skipWithoutNamespaces } from '../support/network-namespaces.ts';

const SECRET: string = randomBytes(32).toString('hex');
const TRUNCATED: string = SECRET.slice(0, -1);
const SERVING = /state Operational/;
const TWO_CLUSTERS = /The clusters \S+ \(this one\).* have the same name, and both keep serving/;
/** Longer than a new node waits for a silent one. */
const RESTART_MS = 12_000;

class Machines extends Lan {
  node(at: number, secret: string | undefined, ...args: string[]): SpawnedProcess {
    return this.#spawnWith(at, secret, [BUILD.funknode, '--zeroconf', '--log-format', 'text', ...args]);
  }

  async funkctl(at: number, secret: string | undefined, ...args: string[]): Promise<string> {
    const command = this.#spawnWith(at, secret, [BUILD.funkctl, ...args]);
    await command.endedOrKilled(E2E_TIMEOUT_MS);
    return command.output;
  }

  async untilPrinted(at: number, secret: string | undefined, command: string, expected: RegExp): Promise<void> {
    const isPrinted = async (): Promise<true | string> => {
      const output = await this.funkctl(at, secret, ...command.split(' '));
      return expected.test(output) || output;
    };
    await until(`funkctl ${command} on pc${at} prints ${expected}`, isPrinted, E2E_TIMEOUT_MS);
  }

  #spawnWith(at: number, secret: string | undefined, args: readonly string[]): SpawnedProcess {
    return this.spawnProgram(at, 'env', [...(secret ? [`FUNKNODE_SECRET=${secret}`] : []), process.execPath, ...args]);
  }
}

describe('a new --zeroconf node', { skip: skipWithoutNamespaces() }, () => {
  it('waits beside a cluster with another secret, creates one with --bootstrap, and both then report it', async () => {
    await using lan = new Machines(3);
    const first = lan.node(1, SECRET);
    await logs(first, SERVING);
    const [mistyped, plain] = [lan.node(2, TRUNCATED), lan.node(3, undefined)];
    const found = `running cluster with the same name, but this node cannot join it \\(${addressOf(1)}:7946: `;
    await logs(mistyped, new RegExp(`${found}the secrets or gossip keys differ`));
    await logs(plain, new RegExp(`${found}the peer encrypts gossip, but this node has no secret`));
    assert.match(await lan.funkctl(2, TRUNCATED, 'status'), /the secrets or gossip keys differ/);
    assert.match(await lan.funkctl(1, SECRET, 'check'), /OK +progress/);
    for (const node of [mistyped, plain]) {
      assert.doesNotMatch(node.output, SERVING);
      await pressCtrlC(node);
    }
    assert.doesNotMatch(first.output.slice(first.output.search(SERVING) + 1), /state \w+/);

    await logs(lan.node(2, TRUNCATED, '--bootstrap'), SERVING);
    for (const [at, secret] of [
      [1, SECRET],
      [2, TRUNCATED],
    ] as const) {
      await lan.untilPrinted(at, secret, 'check', new RegExp(`WARNING +progress: ${TWO_CLUSTERS.source}`));
      assert.match(await lan.funkctl(at, secret, 'status'), new RegExp(`Problem: +${TWO_CLUSTERS.source}`));
      const token = /fnk1-\S+/.exec(await lan.funkctl(at, secret, 'token', 'create', 'ann', '--permission', 'read'));
      const curl = ['-sk', '-H', `Authorization: Bearer ${token?.[0]}`, 'https://127.0.0.1:7950/metrics'];
      const scrape = lan.spawnProgram(at, 'curl', curl);
      await scrape.endedOrKilled(E2E_TIMEOUT_MS);
      assert.match(scrape.output, /^funknode_health_problem\{[^}]*problem="ClustersShareName"[^}]*\} 1$/m);
    }
  });

  itInSoak('does the same if both machines give their node the same ID', async () => {
    await using lan = new Machines(2);
    const named = ['--node-id', 'web'];
    await logs(lan.node(1, SECRET, ...named), SERVING);
    const second = lan.node(2, TRUNCATED, ...named);
    await logs(second, /node web belongs to a running cluster .* the secrets or gossip keys differ/);
    await sleep(RESTART_MS);
    assert.doesNotMatch(second.output, SERVING);
    await pressCtrlC(second);
    await logs(lan.node(2, TRUNCATED, ...named, '--bootstrap'), SERVING);
    await lan.untilPrinted(1, SECRET, 'check', TWO_CLUSTERS);
    await lan.untilPrinted(2, TRUNCATED, 'check', TWO_CLUSTERS);
  });

  itInSoak('keeps waiting while an unsecured cluster restarts, and joins it once it has no secret either', async () => {
    await using lan = new Machines(2);
    const first = lan.node(1, undefined);
    await logs(first, SERVING);
    await lan.funkctl(1, undefined, 'kv', 'put', 'color', 'green');
    const secured = lan.node(2, SECRET);
    await logs(secured, /the peer has no secret or gossip key, but this node has one/);
    await sleep(2_000);
    await pressCtrlC(first);
    await sleep(RESTART_MS);
    assert.doesNotMatch(secured.output, SERVING);
    await pressCtrlC(secured);
    await logs(lan.node(1, undefined), SERVING);
    await logs(lan.node(2, undefined, '--data-dir', 'plain'), SERVING);
    await lan.untilPrinted(2, undefined, 'kv get color', /green/);
  });

  itInSoak(
    'creates no cluster if it starts together with one that has another secret, until that is corrected',
    async () => {
      await using lan = new Machines(3);
      const nodes = [lan.node(1, SECRET), lan.node(2, SECRET), lan.node(3, TRUNCATED)] as const;
      // On a busy machine, one side can have created its cluster before the other has started.
      await Promise.all(nodes.map((node) => logs(node, /state Operational|the secrets or gossip keys differ/)));
      await sleep(RESTART_MS);
      assert.ok(!(SERVING.test(nodes[0].output) && SERVING.test(nodes[2].output)));
      if (SERVING.test(nodes[2].output)) return;
      await pressCtrlC(nodes[2]);
      lan.node(3, SECRET);
      await lan.untilPrinted(1, SECRET, 'check', /1 of 3 voters can fail/);
    },
  );
});
