/**
 * Runs every management RPC, `funkctl` command and reading method of the library through each kind of node. Each must
 * give the leader's result, or an error that names the real cause.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import type { ServiceDefinition } from '@grpc/grpc-js';
import { loadProtos } from '../../../src/api/management/protos.ts';
import {
  ClusterReader,
  type ClusterCredentials,
  connectManagement,
  logIn,
  openClusterReader,
  readCredential,
} from '../../../src/client.ts';
import { ClientConnection } from '../../../src/client/client-connection.ts';
import { type Endpoint, FunkNode, formatEndpoint, type Logger, type NodeOptions } from '../../../src/index.ts';
import { runHosted } from '../../cmd/funkctl-program.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { until } from '../../support/until.ts';
import { callRpc, type Outcome } from '../support/any-node-calls.ts';
import {
  ARGUMENTS,
  OWN_STATUS_FIELDS,
  REAL_CAUSES,
  SKIPPED,
  VARYING,
  VOLATILE_FIELDS,
} from '../support/any-node-rows.ts';
import { freshClusterName } from '../support/node-process.ts';

const OTHERS: Readonly<Record<string, NodeOptions>> = {
  spare: {},
  'non-voter': { role: 'non-voter' },
  'non-member': { role: 'non-member' },
  service: { serviceName: 'shop', tag: { 'ep.shop': ':8080' } },
};
/** A change needs a moment to reach every node. */
const ATTEMPTS = 4;
const home = tempDir('any-node');
process.env['XDG_CONFIG_HOME'] = home;

const endpointOf = (node: FunkNode): Endpoint => node.view().endpoints.get('ep.clusterfunk.management') as Endpoint;
const addressOf = (node: FunkNode): string => formatEndpoint(endpointOf(node));

/** Gossip can miss a node, which then learns of a changed tag only from a push/pull, up to a minute later. */
function haveSameTags(nodes: readonly FunkNode[]): boolean {
  const lists = nodes.map(({ members }) => new Map(members.map(({ name, tags }) => [name, tags])));
  return lists.every((list) => isDeepStrictEqual(list, lists[0]));
}

/** Lists the leaves of a value as `path=value`, without those that depend on the called node or the time. */
function leavesOf(value: unknown, path = ''): string[] {
  if (value instanceof Map) return leavesOf(Object.fromEntries(value), path);
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return [`${path}=${String(value)}`];
  const isOwn = (key: string): boolean =>
    'stamp' in value ? OWN_STATUS_FIELDS.has(key) : path === '' && key === 'nodeId';
  return Object.entries(value)
    .filter(([key]) => !isOwn(key) && !VOLATILE_FIELDS.test(key))
    .flatMap(([key, field]) => leavesOf(field, `${path}.${key}`));
}

function differenceOf(name: string, expected: Outcome, actual: Outcome): string | undefined {
  if (VARYING.has(name) && (expected.error === undefined) === (actual.error === undefined)) return undefined;
  if (expected.error !== actual.error) return `${actual.error ?? 'succeeds'} (leader: ${expected.error ?? 'succeeds'})`;
  // Tags are a list in no particular order.
  const leaves = ({ value }: Outcome): string[] =>
    leavesOf(value)
      .map((leaf) => leaf.replace(/tags\.\d+/, 'tags'))
      .sort();
  const wanted = leaves(expected);
  const got = leaves(actual);
  if (isDeepStrictEqual(wanted, got)) return undefined;
  const only = (a: string[], b: string[]): string =>
    a
      .filter((leaf) => !b.includes(leaf))
      .slice(0, 4)
      .join(' ');
  return `${only(got, wanted)} (leader: ${only(wanted, got)})`;
}

/** Returns the commands in the help, except for those that only group others. */
async function listCommands(): Promise<string[]> {
  const { out } = await runHosted(['--help-all']);
  const usages = [...out.matchAll(/^Usage: funkctl ([a-z][^[]*) \[options\]( \[command\]$)?/gm)];
  return usages
    .filter(([, name, isGroup]) => !isGroup || name === 'shards')
    .map(([, name = '']) => name.replace(/\|\w+/g, ''));
}

/** The arguments of the library's reading methods. */
const READS: Readonly<Record<string, readonly unknown[]>> = {
  endpoints: ['shop'],
  endpointList: ['shop'],
  waitForEndpoint: ['shop'],
  endpointChanges: [{ name: 'shop' }],
  shardOf: [7],
  ownerOf: [7],
};
/** The members that change something, take a listener, or describe the object itself. */
const NOT_READS: ReadonlySet<string> = new Set([
  ...['constructor', 'subscribe', 'observeEndpoints', 'close', 'timers', 'watched', 'start', 'stop', 'reload'],
  ...[
    'heartbeat',
    'config',
    'dataDir',
    'tls',
    'handle',
    'view',
    'now',
    'id',
    'state',
    'role',
    'setEndpoint',
    'setTags',
  ],
  ...['owns', 'reportLoad', 'streams', 'events', 'openReader'],
]);
/** These cannot wait for another node, so a non-member has them only on its reader. */
const NEED_READER: readonly string[] = ['leader', 'shardOf', 'ownerOf'];

function readsOf(prototype: object): string[] {
  return Object.getOwnPropertyNames(prototype).filter((name) => !NOT_READS.has(name));
}

async function read(target: object, name: string): Promise<Outcome> {
  const member: unknown = Reflect.get(target, name);
  let value: unknown = typeof member === 'function' ? await member.apply(target, READS[name] ?? []) : member;
  if (Symbol.asyncIterator in Object(value)) for await (value of value as AsyncIterable<unknown>) break;
  const isLocal = /\.(?:raft|memberId|knownSince|lastHeard|tagsComplete|versions\.\d)=/;
  return {
    value: Object.fromEntries(
      leavesOf(value)
        .filter((leaf) => !isLocal.test(leaf))
        .map((leaf) => [leaf, '']),
    ),
  };
}

for (const secure of [false, true])
  describe(`every node of ${secure ? 'a secured' : 'a plain'} cluster`, () => {
    const clusterName = freshClusterName();
    const nodes: FunkNode[] = [];
    const callers: Map<string, ClusterCredentials> = new Map();
    let root: { readonly credentials?: ClusterCredentials } = {};

    async function leaderOf(): Promise<FunkNode> {
      const leader = (): FunkNode | undefined => nodes.find(({ role }) => role === 'Leader');
      await until(() =>
        nodes.every(
          (node) => node.role === 'NonMember' || (node.state === 'Operational' && node.leader === leader()?.id),
        ),
      );
      return leader() as FunkNode;
    }

    /** Returns a line for each kind of node whose outcome differs from the leader's. */
    async function compare(
      name: string,
      run: (node: FunkNode) => Promise<Outcome>,
      isLimited: (node: FunkNode) => boolean = () => false,
    ): Promise<string[]> {
      const problems: string[] = [];
      let expected = await run(await leaderOf());
      for (const kind of ['follower', ...Object.keys(OTHERS)])
        for (let attempt = 1; ; attempt++) {
          await leaderOf();
          const node = nodes.find(({ id, role }) =>
            kind === 'follower' ? role === 'Follower' : id === kind,
          ) as FunkNode;
          const actual = await run(node);
          const difference = differenceOf(name, expected, actual);
          if (difference === undefined || (isLimited(node) && REAL_CAUSES.test(actual.error ?? ''))) break;
          if (attempt === ATTEMPTS) {
            problems.push(`${name} through ${kind}: ${difference}`);
            break;
          }
          await sleep(100 * attempt);
          await until(() => haveSameTags(nodes));
          expected = await run(await leaderOf());
        }
      return problems;
    }

    before(async () => {
      const logged: string[] = [];
      const logger: Logger = {
        log: (_level, _event, fields) => void logged.push(String(fields?.['text'])),
        child: () => logger,
      };
      const start = async (nodeId: string, options: NodeOptions): Promise<FunkNode> => {
        const common = {
          clusterName,
          nodeId,
          interface: '127.0.0.1',
          thread: 'caller',
          voters: 3,
          raftProfile: 'steady',
        } as const;
        const node = new FunkNode(
          { ...common, dataDir: tempDir(nodeId), replacementTimeout: 5_000, ...options },
          { logger },
        );
        nodes.push(node);
        await node.start();
        await node.ready({ timeoutMs: 60_000 });
        return node;
      };
      const first = await start('n1', { bootstrap: true, shards: 17, secure });
      if (secure) {
        await until(() => logged.some((text) => text.startsWith('the cluster is secured')));
        root = { credentials: readCredential(join(home, 'funkctl', `${clusterName}.json`)) };
      }
      using admin = await connectManagement(addressOf(first), root);
      const joining = {
        join: formatEndpoint(first.view().endpoints.get('ep.serf') as Endpoint),
        ...(secure && { token: (await admin.createToken({ nodeRole: 'voter' })).token }),
      };
      await Promise.all(['n2', 'n3'].map((id) => start(id, joining)));
      await until(() => first.view().configuration.voters.length === 3);
      await Promise.all(Object.entries(OTHERS).map(([id, options]) => start(id, { ...joining, ...options })));
      await until(() => nodes.every(({ members }) => members.length === nodes.length));
      await first.kv.put('key', 'value');
      await admin.changeRole('existing', { change: 'add' });
      await admin.configureShards({ moveCap: 77, avoid: [{ from: 1, to: 2, node: 'disk=slow' }] });
      await admin.operations.pause({ holder: 'ada', reason: 'test', forMs: 3_600_000 });
      if (root.credentials === undefined) return;
      const tokenOf = async (user: string, role: string): Promise<string> =>
        (await admin.createToken({ user, roles: [role] })).token;
      callers.set("an administrator's token", {
        authorities: root.credentials.authorities,
        domain: root.credentials.domain as string,
        token: await tokenOf('ada', 'root'),
      });
      callers.set("a reader's certificate", await logIn(addressOf(first), await tokenOf('eve', 'funknode-read')));
    });
    after(() => Promise.all(nodes.map((node) => node.stop())));

    it('gives the same results in the library', async (t) => {
      const problems: string[] = [];
      const openers = [
        (node: FunkNode) => node.openReader(),
        async (node: FunkNode) => openClusterReader(addressOf(node), root),
      ];
      for (const open of openers) {
        const readers = new Map(await Promise.all(nodes.map(async (node) => [node, await open(node)] as const)));
        for (const reader of readers.values()) t.after(() => reader.close());
        await until(() => [...readers.values()].every(({ shardMap }) => shardMap !== undefined));
        for (const name of readsOf(ClusterReader.prototype))
          problems.push(...(await compare(`reader.${name}`, (node) => read(readers.get(node) as object, name))));
      }
      for (const name of readsOf(FunkNode.prototype)) {
        const run = async (node: FunkNode): Promise<Outcome> =>
          await read(node.role === 'NonMember' && NEED_READER.includes(name) ? await leaderOf() : node, name);
        problems.push(...(await compare(`node.${name}`, run)));
      }
      const get = ({ kv }: FunkNode): Promise<Outcome> =>
        kv.get('key').then(
          (entry) => ({ value: entry?.text }),
          (error: Error) => ({ error: error.message }),
        );
      problems.push(...(await compare('node.kv.get', get, ({ role }) => role === 'NonMember')));
      assert.equal(problems.length, 0, problems.join('\n'));
    });

    for (const caller of secure
      ? ["root's certificate", "an administrator's token", "a reader's certificate"]
      : ['no credential'])
      it(`gives the same responses to a caller with ${caller}`, async (t) => {
        const credentials = callers.get(caller) ?? root.credentials;
        const connections = new Map(
          nodes.map((node) => [node, new ClientConnection(endpointOf(node), { credentials, timeoutMs: 20_000 })]),
        );
        for (const connection of connections.values()) t.after(() => connection.close());
        using client = await connectManagement(addressOf(await leaderOf()), credentials && { credentials });
        assert.equal((await client.status()).status.role, 'Leader', 'the leader accepts the credential');
        const services: readonly ServiceDefinition[] = Object.values(loadProtos());
        const problems: string[] = [];
        for (const [name, method] of services.flatMap((service) => Object.entries(service))) {
          const run = (node: FunkNode): Promise<Outcome> =>
            callRpc(connections.get(node) as ClientConnection, name, method);
          // A token can be forwarded by any node that can check it.
          const isLimited = ({ config }: FunkNode): boolean =>
            secure && config.kind !== 'voter' && !(config.kind === 'non-member' && credentials?.token !== undefined);
          problems.push(...(await compare(name, run, isLimited)));
        }
        assert.equal(problems.length, 0, problems.join('\n'));
      });

    it('gives the same results in funkctl', async () => {
      const problems: string[] = [];
      let runs = 0;
      for (const name of await listCommands()) {
        if (name in SKIPPED) continue;
        const run = async (node: FunkNode): Promise<Outcome> => {
          runs += 1;
          const words = `${name} ${ARGUMENTS[name] ?? ''}`.trim().split(' ');
          const args = words.map((word) => (word === 'PATH' ? join(home, `${clusterName}-${runs}`) : word));
          const { code, out, err } = await runHosted(['-e', addressOf(node), '--json', ...args], {
            XDG_CONFIG_HOME: home,
          });
          if (code === 2 && name !== 'check') problems.push(`${name} needs other arguments: ${err}`);
          if (code !== 0)
            return { error: err.replaceAll(addressOf(node), 'ADDRESS').trim().split('\n').sort().join(' ') };
          return VARYING.has(name) ? {} : { value: JSON.parse(out) };
        };
        // The permit is for the called node by default, so funkctl cannot switch to a voter.
        problems.push(...(await compare(name, run, () => secure && name.startsWith('restart-permit'))));
      }
      assert.equal(problems.length, 0, problems.join('\n'));
    });
  });
