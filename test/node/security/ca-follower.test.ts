/**
 * Tests rotating the CA of three nodes. Their identities, renewals and management ports are real, while gossip and the
 * store are fakes.
 */
import assert from 'node:assert/strict';
import { after, describe, it } from 'node:test';
import { connectManagement, type ManagementClient } from '../../../src/client.ts';
import { resolveNodeConfig } from '../../../src/config/node-config.ts';
import { signerOf } from '../../../src/io/tls/ca-rotation.ts';
import { CaKeys } from '../../../src/io/tls/ca-keys.ts';
import type { CurrentIdentity } from '../../../src/io/tls/current-identity.ts';
import type { TlsMaterial } from '../../../src/io/tls/tls-identity.ts';
import type { NodeKind } from '../../../src/model/node/node-state.ts';
import { CaFollower } from '../../../src/node/security/ca-follower.ts';
import { CertificateRenewal } from '../../../src/node/security/certificate-renewal.ts';
import { GossipKeys } from '../../../src/node/security/gossip-keys.ts';
import type { NodeLoop } from '../../../src/node/node-loop.ts';
import { type FakeMember, FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';
import { TestAuthority } from '../../io/tls/test-authority.ts';
import { RecordingLogger, serve, type ServedNode } from '../../servers/management/cluster-of-two.ts';
import { FakeAuthStore } from '../../servers/management/fake-auth-store.ts';

const FORMER_KEY = new Uint8Array(32).fill(7);
const ours = new TestAuthority();
const ROLES: Readonly<Record<string, NodeKind>> = { n1: 'voter', n2: 'voter', n3: 'non-voter' };
const store = new FakeAuthStore();
const logger = new RecordingLogger();

interface TestNode extends ServedNode {
  readonly identity: CurrentIdentity;
  readonly keys: CaKeys;
  readonly cluster: { readonly gossipKeys: readonly Uint8Array[] };
  /** Makes the node start taking part in the rotation. */
  follow(): void;
}

const open: (() => unknown)[] = [];
const nodes = new Map<string, TestNode>();
const tags = new Map<string, Record<string, string>>();
let onGossip = (): void => undefined;

function gossip(): void {
  const members: FakeMember[] = [...nodes].map(([name, { server }]) => ({
    name,
    management: server.endpoint,
    tags: { 'fn.role': ROLES[name] as string, ...tags.get(name) },
  }));
  for (const [id, { handle }] of nodes) handle.change(fakeView({ id, leader: 'n1', members }));
  onGossip();
}

async function start(id: string, kind: NodeKind): Promise<void> {
  const identity = ours.node(id, kind);
  const keys = new CaKeys(undefined, kind === 'voter' ? ours.authority : undefined);
  const config = { ...resolveNodeConfig({ interface: '127.0.0.1', role: kind }), clusterName: 'demo' };
  const handle = new FakeNodeHandle(fakeView({ id, leader: 'n1' }), {
    setTags: ({ tags: changed }) => {
      tags.set(id, Object.fromEntries([...changed].filter((tag): tag is [string, string] => tag[1] !== undefined)));
      gossip();
    },
  });
  // A fake of the core, which holds the gossip keys.
  const cluster = { gossipKeys: [FORMER_KEY] as readonly Uint8Array[] };
  const request = ({ keys: changed }: { keys: readonly Uint8Array[] }, answered: (outcome: object) => void): void => {
    cluster.gossipKeys = changed;
    answered({ kind: 'done' });
  };
  const gossipKeys = new GossipKeys({ cluster, request } as unknown as NodeLoop, undefined);
  const issuer = {
    get authority() {
      return keys.signing;
    },
    get nextAuthority() {
      return keys.next;
    },
    prepareCa: async (next: TestAuthority['authority']) => {
      keys.prepare(next);
      return await gossipKeys.create();
    },
    clusterName: 'demo',
    get gossipKeys() {
      return cluster.gossipKeys;
    },
    isRemoved: () => false,
  };
  const served = await serve(handle, { store, identity, issuer });
  const security = {
    identity,
    keys,
    directory: undefined,
    config,
    gossipKeys: undefined,
    isUnfinished: false,
    gossipChecksForRound: () => undefined,
  };
  const parts = { security, handle, store, config: () => config, logger, now: Date.now };
  const follow = (): void => {
    const renewal = new CertificateRenewal(parts);
    const follower = new CaFollower({ ...parts, peers: [], gossipKeys, renewal });
    open.push(
      () => follower[Symbol.dispose](),
      () => renewal[Symbol.dispose](),
    );
  };
  open.push(() => served.server.close());
  nodes.set(id, { ...served, identity, keys, cluster, follow });
}

/** Retries a step of the rotation after each tag change, until it is waiting for no node other than `late`. */
async function advance(
  client: ManagementClient,
  phase: string,
  { exchange = '', dropsFormer = false, late = '' } = {},
): Promise<string> {
  for (;;) {
    const changed = new Promise<void>((resolve) => {
      onGossip = resolve;
    });
    const answer = await client.rotateCa({ exchange, dropsFormer });
    exchange = answer.exchange;
    if (answer.phase === phase && answer.waitingFor.join() === late) return exchange;
    if (answer.waitingFor.length > 0) await changed;
  }
}

function connect(node: string, credentials: TlsMaterial): Promise<ManagementClient> {
  return connectManagement(nodes.get(node)?.server.endpoint ?? assert.fail(), { credentials });
}

after(async () => {
  for (const close of open.reverse()) await close();
});

describe('a CA rotation', { timeout: 120_000 }, () => {
  it('waits for every node in each phase, and keeps old credentials valid exactly until the old CA is dropped', async (t) => {
    for (const [id, kind] of Object.entries(ROLES)) await start(id, kind);
    gossip();
    const former = ours.user('root').material;
    const [n1, n2, n3] = ['n1', 'n2', 'n3'].map((id) => nodes.get(id) ?? assert.fail());
    assert(n1 && n2 && n3);
    n1.follow();
    n2.follow();
    using client = await connect('n1', former);
    await client.createToken({ nodeRole: 'voter' });
    const exchange = await advance(client, 'trusting', { late: 'n3' });
    assert.equal((await client.rotateCa({ exchange })).phase, 'trusting');
    const { status } = await client.status();
    assert.deepEqual([status.authorityPhase, status.authorityWaitingFor], ['trusting', ['n3']]);
    await assert.rejects(client.rotateCa({ exchange: 'other' }), /another CA rotation/);

    n3.follow();
    await advance(client, 'signing', { exchange });
    const next = store.auth.caRotation?.next ?? assert.fail();
    for (const { identity } of nodes.values()) {
      assert.equal(signerOf(identity.material.certificate, [next]), next);
      assert.deepEqual(identity.material.authorities, [ours.authority.certificate, next]);
    }
    assert.deepEqual([n1.keys.signing, n1.keys.next], [n2.keys.signing, undefined]);
    for (const { cluster } of nodes.values()) {
      assert.deepEqual(cluster.gossipKeys, [n1.cluster.gossipKeys[0], FORMER_KEY]);
      assert.notDeepEqual(cluster.gossipKeys[0], FORMER_KEY);
    }
    (await connect('n3', former)).close();

    const { id } = await client.createToken({ nodeRole: 'voter' });
    const failToSave = (): never => assert.fail('the disk is full');
    t.mock.method(n3.keys, 'dropBridge', failToSave, { times: 1 });
    await client.rotateCa({ exchange, dropsFormer: true }).catch(() => undefined);
    await Promise.all(
      [...nodes.values()].map(async ({ identity, cluster }) => {
        while (identity.material.authorities.length > 1)
          await new Promise<void>((resolve) => {
            const end = identity.onChange(() => {
              end();
              resolve();
            });
          });
        assert.deepEqual(identity.material.authorities, [next]);
        assert.equal(cluster.gossipKeys.length, 1);
      }),
    );
    assert.match(JSON.stringify(logger.lines), /CA rotation yet: [^"]*the disk is full/);
    await assert.rejects(connect('n1', former));
    using later = await connect('n1', n2.identity.material);
    assert.equal((await later.rotateCa({ exchange })).phase, 'ended');
    const tokens = await later.tokens();
    assert.deepEqual(
      tokens.map((token) => token.id),
      [id],
      'tokens of the former authority have ended',
    );
  });
});
