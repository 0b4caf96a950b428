/** Tests encrypted clusters on simulated networks, and keyring management from any member. See serf-wire.md 6, 17.2. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { encodeBase64 } from '../../../src/base/base64.ts';
import type { KeyOperation, KeysOutcome } from '../../../src/model/gossip/gossip-request.ts';
import { serfConfig } from '../../../src/core/serf/config.ts';
import { KeyQueryHandler } from '../../../src/core/serf/key-query-handler.ts';
import { KEYS_MAX, Keyring } from '../../../src/core/swim/keyring.ts';
import { encodeSerfMessage, type Query } from '../../../src/wire/serf/messages.ts';
import { decodeQueryPayload, encodeQueryPayload, type KeyResponse } from '../../../src/wire/serf/payloads.ts';
import { SerfWorld, type SerfNode } from './world.ts';

const K1 = new Uint8Array(16).fill(1);
const K2 = new Uint8Array(32).fill(2);
const K3 = new Uint8Array(24).fill(3);
const B1 = encodeBase64(K1);
const B2 = encodeBase64(K2);
const B3 = encodeBase64(K3);

function outcomeOf(net: SerfWorld, node: SerfNode, operation: KeyOperation, key?: string): unknown {
  const request = { kind: 'keys', operation, ...(key === undefined ? {} : { key }) } as const;
  const id = net.ask(node, (requestId) => ({ ...request, requestId }));
  net.run(4_000);
  return node.replies.get(id);
}

function keys(net: SerfWorld, node: SerfNode, operation: KeyOperation, key?: string): KeysOutcome {
  const outcome = outcomeOf(net, node, operation, key) as KeysOutcome;
  assert.equal(outcome?.kind, 'keys');
  return outcome;
}

function allAlive(nodes: readonly SerfNode[]): boolean {
  return nodes.every((node) => nodes.every((other) => node.statusOf(other.serf.name) === 'alive'));
}

function failuresOf(nodes: readonly SerfNode[]): string[] {
  return nodes.flatMap((node) => node.heard('memberFailed'));
}

describe('a keyring', () => {
  it('follows memberlist: the first key encrypts, use promotes a key, the primary cannot be removed, and unknown keys are rejected', () => {
    const ring = new Keyring([K1, K2, K1]);
    assert.deepEqual(ring.keys, [K1, K2]);
    assert.equal(ring.install(K3), undefined);
    assert.equal(ring.install(K3), undefined);
    assert.deepEqual(ring.keys, [K1, K2, K3]);
    assert.equal(ring.use(K3), undefined);
    assert.deepEqual(ring.keys, [K3, K1, K2]);
    assert.equal(ring.use(new Uint8Array(16)), 'requested key is not in the keyring');
    assert.equal(ring.remove(K3), 'removing the primary key is not allowed');
    assert.equal(ring.remove(K1), undefined);
    assert.equal(ring.remove(K1), undefined);
    assert.deepEqual(ring.keys, [K3, K2]);
    assert.equal(ring.install(new Uint8Array(15)), 'key size must be 16, 24 or 32 bytes');
  });

  it('has a size limit, because each key adds a decryption attempt for hostile packets', () => {
    const ring = new Keyring(Array.from({ length: KEYS_MAX }, (_, i) => new Uint8Array(16).fill(i)));
    assert.match(ring.install(K2) ?? '', /keyring is full/);
    assert.equal(ring.install(new Uint8Array(16)), undefined, 'one that is there is no problem');
    assert.equal(ring.keys.length, KEYS_MAX);
  });
});

describe('an encrypted cluster', () => {
  it('forms, and excludes nodes with a different key, no key or a different label', () => {
    const net = new SerfWorld(11);
    const nodes = net.cluster(4, { swim: { keys: [K1], label: 'blue' } });
    assert.ok(allAlive(nodes));
    const strangers = [
      net.add('other-key', { swim: { keys: [K2], label: 'blue' } }),
      net.add('no-key', { swim: { label: 'blue' } }),
      net.add('other-label', { swim: { keys: [K1], label: 'green' } }),
      net.add('no-label', { swim: { keys: [K1] } }),
    ];
    const joins = strangers.map((node) => net.join(node, nodes[0] as SerfNode));
    net.run(15_000);
    for (const [at, node] of strangers.entries()) {
      assert.match(JSON.stringify(node.replies.get(joins[at] as number)), /"count":0/, node.serf.name);
      assert.equal(node.statusOf('n1'), undefined);
    }
    for (const node of nodes)
      assert.deepEqual(
        node.serf
          .members()
          .map(({ name }) => name)
          .sort(),
        ['n1', 'n2', 'n3', 'n4'],
      );
    const { dropped } = (nodes[0] as SerfNode).serf.swimStats;
    assert.deepEqual(Object.keys(dropped).sort(), ['labelled', 'noKeyFits', 'notEncrypted', 'unlabelled']);
    const refusal = JSON.stringify(strangers[1]?.replies.get(joins[1] as number));
    assert.match(refusal, /the peer encrypts gossip, but this node has no secret or key/);
  });

  it('behaves identically for the same seed', () => {
    const course = (): string => {
      const net = new SerfWorld(14);
      net.loss = 0.05;
      const [n1] = net.cluster(4, { swim: { keys: [K1] } }) as [SerfNode];
      keys(net, n1, 'install', B2);
      net.run(20_000);
      return net.trace.join('\n');
    };
    const first = course();
    assert.ok(first.length > 2_000);
    assert.equal(course(), first);
  });

  it('never exceeds the packet size limit, regardless of how much there is to gossip', () => {
    const net = new SerfWorld(12);
    const tags = new Map([['filler', 'x'.repeat(400)]]);
    const label = 'l'.repeat(100);
    const nodes = net.cluster(12, { tags, swim: { keys: [K1], label, compression: false } });
    assert.ok(allAlive(nodes));
    const sizes = net.trace
      .map((line) => / > \d+ (\d+)$/.exec(line)?.[1])
      .flatMap((size) => (size === undefined ? [] : [Number(size)]));
    assert.ok(Math.max(...sizes) <= 1_400 && Math.max(...sizes) > 1_000, `${Math.max(...sizes)}`);
  });

  it('can be migrated from plaintext with three rolling restarts, one setting at a time, without failures', () => {
    for (const seed of [13, 15]) {
      const net = new SerfWorld(seed);
      let nodes = net.cluster(4);
      let port = 7_100;
      for (const swim of [
        { keys: [K1], verifyIncoming: false, verifyOutgoing: false },
        { keys: [K1], verifyIncoming: false },
        { keys: [K1] },
      ]) {
        for (const [at, old] of nodes.entries()) {
          net.leave(old);
          net.run(4_000);
          net.kill(old);
          port += 1;
          // memberlist allows a member that has left to return at a different address.
          const fresh = net.add(old.serf.name, { swim, port });
          nodes = nodes.with(at, fresh);
          for (const other of nodes) if (other !== fresh) net.join(fresh, other);
          net.run(6_000);
          assert.ok(allAlive(nodes), `${old.serf.name} is back with ${JSON.stringify(Object.keys(swim))}`);
        }
      }
      net.run(60_000);
      assert.ok(allAlive(nodes));
      assert.deepEqual(failuresOf(nodes), []);
      const plain = net.add('plain');
      const joined = net.join(plain, nodes[0] as SerfNode);
      net.run(5_000);
      assert.match(JSON.stringify(plain.replies.get(joined)), /"count":0/);
    }
  });

  it('can be migrated node by node without restarts if the nodes already have a key', () => {
    const net = new SerfWorld(16);
    const nodes = net.cluster(3, { swim: { keys: [K1], verifyIncoming: false, verifyOutgoing: false } });
    for (const checks of [
      { verifyIncoming: false, verifyOutgoing: true },
      { verifyIncoming: true, verifyOutgoing: true },
    ]) {
      for (const { serf } of nodes) {
        serf.keyring.checks = checks;
        net.run(3_000);
      }
    }
    net.run(30_000);
    assert.ok(allAlive(nodes));
    assert.deepEqual(failuresOf(nodes), []);
    const plain = net.add('plain');
    const joined = net.join(plain, nodes[0] as SerfNode);
    net.run(5_000);
    assert.match(JSON.stringify(plain.replies.get(joined)), /"count":0/);
  });
});

describe('key management', () => {
  const swim = { keys: [K1] };

  it('17.2: rotates the key of a running cluster from any member, without failures', () => {
    const net = new SerfWorld(21);
    const nodes = net.cluster(5, { swim, config: { hasKeyringFile: true } });
    const [n1, n2, n3] = nodes as [SerfNode, SerfNode, SerfNode];
    assert.deepEqual([...keys(net, n1, 'list').keys], [[B1, 5]]);
    const installed = keys(net, n1, 'install', B2);
    assert.deepEqual([installed.members, installed.responses, installed.failures], [5, 5, 0]);
    for (const node of nodes) assert.deepEqual(node.keyringFile, [B1, B2]);
    assert.equal(keys(net, n2, 'use', B2).responses, 5);
    for (const node of nodes) assert.deepEqual(node.keyringFile, [B2, B1]);
    net.run(10_000);
    const refused = keys(net, n3, 'remove', B2);
    assert.deepEqual([refused.responses, refused.failures], [5, 5]);
    assert.deepEqual(new Set(refused.messages.values()), new Set(['removing the primary key is not allowed']));
    assert.equal(keys(net, n3, 'remove', B1).failures, 0);
    const list = keys(net, n1, 'list');
    assert.deepEqual([[...list.keys], [...list.primaryKeys]], [[[B2, 5]], [[B2, 5]]]);
    net.run(30_000);
    assert.ok(allAlive(nodes));
    assert.deepEqual(failuresOf(nodes), []);
    assert.deepEqual(
      nodes.map((node) => node.events.filter(({ kind }) => kind === 'keysChanged').length),
      [3, 3, 3, 3, 3],
    );
  });

  it('reaches each healthy member exactly once, even when gossip misses one, and so does a ping', () => {
    const net = new SerfWorld(26);
    const nodes = net.cluster(8, { swim, config: { hasKeyringFile: true } });
    const [n1] = nodes as [SerfNode];
    net.run(60_000);
    const parameters = { name: '_serf_ping', payload: new Uint8Array(0), wantsAck: true };
    const incomplete = { keys: 0, pings: 0 };
    for (let query = 0; query < 100; query++) {
      const ping = net.ask(n1, (requestId) => ({ kind: 'query', requestId, query, parameters }));
      if (keys(net, n1, query % 2 === 0 ? 'install' : 'remove', B2).responses !== 8) incomplete.keys += 1;
      const outcome = n1.replies.get(ping);
      if (outcome?.kind !== 'queryEnded' || outcome.acks !== 8) incomplete.pings += 1;
    }
    assert.deepEqual(incomplete, { keys: 0, pings: 0 });
    for (const node of nodes) assert.equal(node.heard('keysChanged').length, 100);
  });

  it('does not let a member that joins during an operation hide one that did not respond', () => {
    const net = new SerfWorld(27);
    const [n1, , n3] = net.cluster(3, { swim }) as [SerfNode, SerfNode, SerfNode];
    net.pause(n3);
    const late = net.add('late', { swim });
    net.join(late, n1);
    const { members, responses } = keys(net, n1, 'install', B2);
    assert.equal(late.heard('keysChanged').length, 1);
    assert.deepEqual({ members, responses }, { members: 4, responses: 3 });
  });

  for (const hasKeyringFile of [true, false]) {
    it(`does not let a delayed install restore a removed key, ${hasKeyringFile ? 'with' : 'without'} a keyring file`, () => {
      const net = new SerfWorld(28);
      const [n1, n2, n3] = net.cluster(3, { swim, config: { hasKeyringFile } }) as [SerfNode, SerfNode, SerfNode];
      net.isCut = (_from, to) => to === n3;
      const installs = [B2, B3].map((key) =>
        net.ask(n1, (requestId) => ({ kind: 'keys', requestId, operation: 'install', key })),
      );
      net.run(1_000);
      net.heal();
      const removed = keys(net, n2, 'remove', B2);
      assert.deepEqual([removed.responses, removed.failures], [3, 0]);
      assert.deepEqual(Object.fromEntries(keys(net, n1, 'list').keys), { [B1]: 3, [B3]: 3 });
      assert.deepEqual(n3.keyringFile, hasKeyringFile ? [B1, B3] : undefined);
      assert.deepEqual(
        installs.map((id) => [...(n1.replies.get(id) as KeysOutcome).messages]),
        [[['n3', 'this request overlaps a removal of the same key: repeat it if the key is still needed']], []],
      );
      assert.equal(keys(net, n1, 'install', B2).failures, 0);
      assert.equal(keys(net, n1, 'list').keys.get(B2), 3);
    });
  }

  it('removes a key everywhere if another member installs it at the same Lamport time', () => {
    const net = new SerfWorld(29);
    const [n1, n2] = net.cluster(3, { swim }) as [SerfNode, SerfNode];
    net.ask(n1, (requestId) => ({ kind: 'keys', requestId, operation: 'install', key: B2 }));
    assert.equal(keys(net, n2, 'remove', B2).failures, 0);
    assert.deepEqual([...keys(net, n1, 'list').keys], [[B1, 3]]);
  });

  it('accepts a removal from a member that missed the install, and whose Lamport clock is behind', () => {
    const net = new SerfWorld(30);
    const [n1, n2] = net.cluster(3, { swim }) as [SerfNode, SerfNode];
    net.isCut = (_from, to) => to === n1;
    net.ask(n2, (requestId) => ({ kind: 'keys', requestId, operation: 'list' }));
    assert.equal(keys(net, n2, 'install', B2).responses, 2);
    net.heal();
    assert.equal(keys(net, n1, 'remove', B2).failures, 0);
    assert.deepEqual([...keys(net, n1, 'list').keys], [[B1, 3]]);
  });

  it('reports the members that failed because of a missing key or a disk error', () => {
    const net = new SerfWorld(22);
    const [n1, n2, n3] = net.cluster(3, { swim, config: { hasKeyringFile: true } }) as [SerfNode, SerfNode, SerfNode];
    assert.deepEqual(
      new Set(keys(net, n1, 'use', B2).messages.values()),
      new Set(['requested key is not in the keyring']),
    );
    n2.diskError = 'EROFS: read-only file system';
    const installed = keys(net, n3, 'install', B2);
    assert.deepEqual([installed.responses, installed.failures], [3, 1]);
    assert.deepEqual([...installed.messages], [['n2', 'Failed to write keyring file: EROFS: read-only file system']]);
    assert.equal(n2.heard('keyringNotSaved').length, 1);
    assert.equal(keys(net, n1, 'list').keys.get(B2), 2, 'a change that has failed has no effect');
    n3.diskError = n2.diskError;
    n2.diskError = undefined;
    assert.equal(keys(net, n1, 'install', B2).failures, 1);
    assert.equal(keys(net, n1, 'use', B2).failures, 1);
    assert.deepEqual(Object.fromEntries(keys(net, n1, 'list').primaryKeys), { [B1]: 1, [B2]: 2 });
    const short = keys(net, n1, 'install', encodeBase64(new Uint8Array(5)));
    assert.deepEqual(new Set(short.messages.values()), new Set(['key size must be 16, 24 or 32 bytes']));
    assert.match(JSON.stringify(outcomeOf(net, n1, 'install', 'not base64!')), /refused.*not base64/);
    assert.match(JSON.stringify(outcomeOf(net, n1, 'use')), /refused.*requires a base64-encoded key/);
    assert.match(JSON.stringify(outcomeOf(net, n1, 'list', B1)), /refused.*does not take a key/);
  });

  it('completes as soon as all members have responded, and otherwise when the query times out', () => {
    const net = new SerfWorld(23);
    const nodes = net.cluster(3, { swim });
    const [n1, , n3] = nodes as [SerfNode, SerfNode, SerfNode];
    const quick = net.ask(n1, (requestId) => ({ kind: 'keys', requestId, operation: 'list' }));
    net.run(1_200);
    assert.equal((n1.replies.get(quick) as KeysOutcome | undefined)?.responses, 3);
    net.pause(n3);
    const slow = net.ask(n1, (requestId) => ({ kind: 'keys', requestId, operation: 'list' }));
    net.run(1_200);
    assert.equal(n1.replies.get(slow), undefined);
    net.run(2_500);
    const outcome = n1.replies.get(slow) as KeysOutcome;
    assert.deepEqual([outcome.members, outcome.responses, outcome.failures], [3, 2, 0]);
    const alone = new SerfWorld(24);
    const single = alone.add('n1', { swim });
    const asked = alone.ask(single, (requestId) => ({ kind: 'keys', requestId, operation: 'list' }));
    assert.equal((single.replies.get(asked) as KeysOutcome | undefined)?.responses, 1, 'alone it need not wait');
  });

  it("fails with Serf's error messages if encryption is not enabled", () => {
    const net = new SerfWorld(25);
    const [n1] = net.cluster(2) as [SerfNode];
    const list = keys(net, n1, 'list');
    assert.deepEqual([list.failures, list.messages.get('n2')], [2, 'Keyring is empty (encryption not enabled)']);
    const installed = keys(net, n1, 'install', B1);
    assert.equal(installed.messages.get('n1'), 'No keyring to modify (encryption not enabled)');
    assert.equal(keys(net, n1, 'list').failures, 2, 'and nobody can encrypt a plain cluster by it');
  });

  it('truncates a list that is too long for one response as Serf does, and reports this', () => {
    const config = serfConfig({ swim: { name: 'n1', advertise: { host: '10.0.0.1', port: 7946 } } });
    const query: Query = {
      kind: 'query',
      lamportTime: 3,
      id: 9,
      name: '_serf_list-keys',
      payload: encodeQueryPayload({ kind: 'keyRequest', key: new Uint8Array(0) }),
      address: Uint8Array.of(10, 0, 0, 1),
      port: 7946,
      sourceNode: 'n1',
      filters: undefined,
      flags: 0,
      relayFactor: 0,
      timeoutNs: 1e9,
    };
    for (const [size, count] of [
      [32, 64],
      [16, 60],
      [32, 20],
      [16, 3],
    ] as const) {
      const list = Array.from({ length: count }, (_, i) => new Uint8Array(size).fill(i));
      const ring = new Keyring(list);
      const answers: Uint8Array[] = [];
      const desk = new KeyQueryHandler({ config, keyring: () => ring, save: () => undefined, notify: () => undefined });
      assert.ok(desk.onQuery(query, (payload) => answers.push(payload)));
      const [payload] = answers as [Uint8Array];
      const answer = decodeQueryPayload(payload) as KeyResponse;
      const shown = answer.keys?.length ?? 0;
      const sizeOf = (bytes: Uint8Array): number =>
        encodeSerfMessage({ kind: 'queryResponse', lamportTime: 3, id: 9, from: 'n1', flags: 0, payload: bytes })
          .length;
      assert.ok(answer.result && sizeOf(payload) <= 1_024);
      assert.equal(answer.primaryKey, encodeBase64(list[0] as Uint8Array));
      assert.deepEqual(answer.keys, list.slice(0, shown).map(encodeBase64));
      if (shown === count) {
        assert.equal(answer.message, '');
        continue;
      }
      assert.equal(answer.message, `truncated key list response, showing first ${shown} of ${count} keys`);
      const more = { ...answer, keys: list.slice(0, shown + 1).map(encodeBase64) };
      assert.ok(shown === 40 || sizeOf(encodeQueryPayload(more)) > 1_024, 'not one less than fits');
    }
  });

  it('does not queue unlimited changes behind a stalled disk', () => {
    const config = serfConfig({
      swim: { name: 'n1', advertise: { host: '10.0.0.1', port: 7946 } },
      hasKeyringFile: true,
    });
    const ring = new Keyring([K1, K2]);
    const saves: number[] = [];
    const desk = new KeyQueryHandler({
      config,
      keyring: () => ring,
      save: (save) => saves.push(save),
      notify: () => undefined,
    });
    const answers: KeyResponse[] = [];
    const use = (key: Uint8Array): void => {
      const payload = encodeQueryPayload({ kind: 'keyRequest', key });
      const query = { name: '_serf_use-key', payload } as Query;
      desk.onQuery(query, (answer) => answers.push(decodeQueryPayload(answer) as KeyResponse));
    };
    for (let i = 0; i < 100; i++) use(i % 2 === 0 ? K2 : K1);
    assert.deepEqual([saves.length, answers.length], [1, 36], 'one of 64 accepted changes is being written');
    assert.deepEqual(
      new Set(answers.map(({ message }) => message)),
      new Set(['too many keyring changes are in progress']),
    );
    for (const save of saves) desk.onSaved(save, undefined);
    desk.onSaved(1, undefined);
    assert.equal(answers.filter(({ result }) => result).length, 64);
  });
});
