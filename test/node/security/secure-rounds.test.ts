import assert from 'node:assert/strict';
import { mkdirSync, rmdirSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { CurrentIdentity } from '../../../src/io/tls/current-identity.ts';
import type { PlainConnections } from '../../../src/io/tls/tls-identity.ts';
import { EMPTY_CONFIGURATION } from '../../../src/model/cluster/log.ts';
import type { MemberStatus } from '../../../src/model/gossip/member.ts';
import type { MemberView, NodeView } from '../../../src/model/node/node-view.ts';
import { TAG_PLAIN, TAG_ROLE } from '../../../src/model/gossip/tags.ts';
import { saveRound, readSavedRound, SecureRounds } from '../../../src/node/security/secure-rounds.ts';
import { FakeNodeHandle, fakeMember, fakeView } from '../../fake-node-handle.ts';
import { TestAuthority } from '../../io/tls/test-authority.ts';
import { RecordingLogger } from '../../servers/management/cluster-of-two.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { until } from '../../support/until.ts';

const authority = new TestAuthority();

/** A set of nodes that see each other's tags immediately. */
class Cluster {
  readonly rounds: Map<string, SecureRounds> = new Map();
  readonly identities: Map<string, CurrentIdentity> = new Map();
  /** Each change, with the node that made it. */
  readonly steps: string[] = [];
  readonly #handles: FakeNodeHandle[] = [];
  #members: MemberView[] = [];
  readonly dataDirs: Map<string, string> = new Map();
  shardMap: NodeView['shardMap'];

  /** Adds a node. `round` is undefined for a node without a certificate. */
  add(id: string, round: PlainConnections | undefined, status: MemberStatus = 'alive'): void {
    const tags = new Map([[TAG_ROLE, 'voter'], ...(round === undefined ? [] : [[TAG_PLAIN, round] as const])]);
    this.#members = [...this.#members.filter(({ name }) => name !== id), { ...fakeMember({ name: id }), status, tags }];
    if (round !== undefined && status === 'alive') this.#run(id, round);
    this.#spread();
  }

  #run(id: string, round: PlainConnections): void {
    const identity = new CurrentIdentity(authority.node(id).material, round);
    const handle = new FakeNodeHandle(fakeView({ id }), {
      setTags: ({ tags }) => {
        const change = ({ name, ...one }: MemberView): MemberView =>
          name === id
            ? { name, ...one, tags: new Map([...one.tags, ...tags]) as MemberView['tags'] }
            : { name, ...one };
        this.#members = this.#members.map(change);
        this.#spread();
      },
    });
    this.#handles.push(handle);
    const rounds = new SecureRounds({ identity, dataDir: this.dataDirs.get(id), logger: new RecordingLogger() });
    this.rounds.set(id, rounds);
    this.identities.set(id, identity);
    handle.change({ members: this.#members, configuration: EMPTY_CONFIGURATION, shardMap: this.shardMap });
    rounds.run({ handle, onRound: async (next) => void this.steps.push(`${id} ${next}`) });
  }

  #spread(): void {
    for (const handle of this.#handles) {
      handle.change({ members: this.#members, configuration: EMPTY_CONFIGURATION, shardMap: this.shardMap });
      handle.emit({ kind: 'leaseGained' });
    }
  }
}

describe('securing a running cluster', () => {
  const { signal } = new AbortController();

  it('advances all nodes together, and only when every node has a certificate', async () => {
    const cluster = new Cluster();
    cluster.add('a', 'sent');
    cluster.add('b', undefined);
    cluster.add('c', undefined, 'failed');
    cluster.add('serf', undefined, 'left');
    const first = cluster.rounds.get('a') ?? assert.fail();
    const unready = [
      'without a certificate: b at 10.0.0.1:7946 (restart with the secret or a --token from "funkctl token create")',
      'down, and without a certificate: c at 10.0.0.1:7946 (start with the secret or --token, or remove with "funkctl node rm" if permanently lost)',
    ];
    assert.deepEqual(first.notReady, unready);
    await assert.rejects(first.finish(signal), /not all nodes are ready: without a certificate: b .*: c /);

    cluster.add('b', 'sent');
    cluster.add('c', 'sent');
    assert.deepEqual([first.notReady, cluster.steps], [[], []]);
    await first.finish(signal);
    // No node rejects plain connections until all nodes use TLS.
    assert.deepEqual(cluster.steps.slice(0, 3).sort(), ['a accepted', 'b accepted', 'c accepted']);
    assert.deepEqual(cluster.steps.slice(3).sort(), ['a refused', 'b refused', 'c refused']);
    assert.deepEqual(
      [...cluster.identities.values()].map(({ plain }) => plain),
      ['refused', 'refused', 'refused'],
    );
    await assert.rejects(first.finish(signal), /already secured/);
  });

  it('waits no longer than its caller, and continues when a node that blocked it is back', async () => {
    const cluster = new Cluster();
    cluster.add('a', 'accepted');
    cluster.add('b', 'sent');
    const first = cluster.rounds.get('a') ?? assert.fail();
    await new Promise((resolve) => setImmediate(resolve));
    assert.equal(cluster.identities.get('b')?.plain, 'accepted', 'it follows');
    cluster.add('c', undefined);
    await assert.rejects(first.finish(signal), /certificate: c/);
    cluster.add('c', 'accepted');
    await first.finish(signal);
    assert.equal(cluster.identities.get('c')?.plain, 'refused');
  });

  it('does not finish without a shard owner whose return gossip has not reported yet', async () => {
    const cluster = new Cluster();
    cluster.shardMap = { owners: [{ node: 'a' }, { node: 'b' }] } as unknown as NodeView['shardMap'];
    cluster.add('a', 'sent');
    cluster.add('b', undefined, 'left');
    const first = cluster.rounds.get('a') ?? assert.fail();
    await assert.rejects(first.finish(signal), /stopping or restarting: b/);
    cluster.add('b', 'sent');
    await first.finish(signal);
    assert.equal(cluster.identities.get('b')?.plain, 'refused');
  });

  it('persists its progress on each node', () => {
    const folder = tempDir('rounds');
    saveRound(folder, 'refused');
    assert.equal(readSavedRound(folder), undefined, 'it was created secured');
    saveRound(folder, 'sent');
    saveRound(folder, 'refused');
    assert.equal(readSavedRound(folder), 'refused');
  });

  it('saves its round when it stops before the next retry', async () => {
    const folder = tempDir('rounds');
    mkdirSync(join(folder, 'SECURING'));
    const cluster = new Cluster();
    cluster.dataDirs.set('b', folder);
    cluster.add('a', 'refused');
    cluster.add('b', 'accepted');
    await until('b rejects plaintext', () => cluster.identities.get('b')?.plain === 'refused' || 'it accepts it');
    rmdirSync(join(folder, 'SECURING'));
    saveRound(folder, 'accepted');
    cluster.rounds.get('b')?.[Symbol.dispose]();
    assert.equal(readSavedRound(folder), 'refused');
  });

  for (const [from, to] of [
    ['sent', 'accepted'],
    ['accepted', 'refused'],
  ] as const)
    it(`retries the round "${to}" until it can be saved`, async () => {
      const folder = tempDir('rounds');
      // A directory in the file's place can be neither read nor replaced.
      mkdirSync(join(folder, 'SECURING'));
      const cluster = new Cluster();
      cluster.dataDirs.set('b', folder);
      for (const id of ['a', 'b']) cluster.add(id, from);
      let isFinished = false;
      void (cluster.rounds.get('a') ?? assert.fail()).finish(signal).then(() => {
        isFinished = true;
      });
      await until('b retries', () => cluster.steps.filter((step) => step === `b ${to}`).length > 1 || 'one attempt');
      assert.deepEqual([isFinished, cluster.identities.get('b')?.plain], [false, to]);
      if (to === 'refused')
        for (const rounds of cluster.rounds.values())
          await assert.rejects(rounds.finish(signal), /not secured yet: waiting for b at /);
      rmdirSync(join(folder, 'SECURING'));
      saveRound(folder, from);
      await until('the cluster is secured', () => isFinished || cluster.steps.join());
      assert.equal(readSavedRound(folder), 'refused');
    });
});
