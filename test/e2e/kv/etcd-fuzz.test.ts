/**
 * Fuzzes both transports on the etcd port of a running cluster. No node may exit or count an internal error, and a
 * follower and a non-voter must return the same responses as the leader. For a long run, use `FUNKNODE_FUZZ_SECONDS=600
 * npm run test:long -- etcd-fuzz`.
 */
import assert from 'node:assert/strict';
import type { Socket } from 'node:net';
import { describe, it } from 'node:test';
import { budget } from '../../budget.ts';
import { AwkwardValues, FRAMING_HEADER_SETS, fuzzSeeds, type Header, nested } from '../../fuzz/awkward-values.ts';
import { EtcdCluster } from '../../fuzz/etcd-cluster.ts';
import { type EtcdRequest, generateRequest, type Path, putAll } from '../../fuzz/etcd-requests.ts';
import { type Answer, type Exchange, exchange } from '../../fuzz/etcd-transports.ts';
import { until } from '../../support/until.ts';
import { type NodeProcess, E2E_TIMEOUT_MS, Scratch } from '../support/node-process.ts';

const REQUESTS_PER_SEED: number = budget({ full: 50, long: 300 });
/** These calls may block forever. They stay open while later requests change the keys that they wait for. */
const OPEN_ENDED = /\/(?:Watch|Lock|Campaign|Observe)$/;
const OPEN_MAX = 12;
/** The response to these calls depends on the node that receives them. */
const NODE_SPECIFIC = /\/(?:MoveLeader|Hash|HashKV|Snapshot)$/;
/** These calls have no side effects, so their response bodies are compared as well as their statuses. */
const READS = /\/(?:Range|Leader|LeaseLeases|MemberList|AuthStatus|UserGet|UserList|RoleGet|RoleList)$/;
/** By design, a non-voter in a secured cluster does not accept changes to users. */
const ONLY_AT_VOTERS = /changed on a voter/;
const GRPC_HEADERS: readonly string[] = [
  'token',
  'authorization',
  'hasleader',
  'funk-user',
  'grpc-timeout',
  'grpc-encoding',
];
const HTTP_HEADERS: readonly string[] = [
  'authorization',
  'grpc-metadata-token',
  'grpc-metadata-hasleader',
  'grpc-metadata-__proto__',
];

interface Case extends Exchange {
  readonly as: 'root' | 'anonymous';
}

class Fuzzer {
  /** The number of responses with each status code. */
  readonly statuses: Map<string, number> = new Map();
  readonly #cluster: EtcdCluster;
  readonly #open: Socket[] = [];
  /** The `authorization` header of a user who can access only keys that start with `a`. */
  #limitedUser: Header[] = [];

  constructor(cluster: EtcdCluster) {
    this.#cluster = cluster;
  }

  async addLimitedUser(): Promise<void> {
    await this.#require(json('/etcdserverpb.Auth/RoleAdd', '{"name":"limited"}'));
    const perm = { permType: 'READWRITE', key: btoa('a'), range_end: btoa('b') };
    await this.#require(json('/etcdserverpb.Auth/RoleGrantPermission', JSON.stringify({ name: 'limited', perm })));
    await this.#require(json('/etcdserverpb.Auth/UserAdd', '{"name":"limited","password":"secret"}'));
    await this.#require(json('/etcdserverpb.Auth/UserGrantRole', '{"user":"limited","role":"limited"}'));
    this.#limitedUser = [['authorization', `Basic ${btoa('limited:secret')}`]];
  }

  /** Sends requests that are known to have crashed a node, to a node of each role. */
  async runKnownCases(): Promise<void> {
    const deep = json('/etcdserverpb.KV/Txn', nested('{"success":[{"request_txn":', '{}', '}]}', 1_000));
    const relayed = json('/etcdserverpb.Cluster/MemberPromote', '{"ID":"1"}');
    for (const node of await this.#cluster.byRole()) {
      for (const as of ['anonymous', 'root'] as const) {
        const { status } = await this.#ask(node, { ...deep, as });
        assert.match(status, /^400 /, `${node.id}: ${status}\n${node.output.slice(-2_000)}`);
      }
      const login = json('/etcdserverpb.Auth/Authenticate', '{"name":"u"}');
      for (const one of [relayed, login]) await this.#ask(node, { ...one, headers: [['authorization', 'ÿ']] });
    }
    this.#cluster.assertHealthy('the known cases');
  }

  async runSeed(seed: number): Promise<void> {
    const values = new AwkwardValues(seed);
    await this.#fillStore();
    const [leader, ...forwarding] = await this.#cluster.byRole();
    for (let count = 0; count < REQUESTS_PER_SEED; count++) {
      const one = this.#generateCase(values);
      const first = values.pick([leader, ...forwarding]);
      const body = one.messages.map((message) => message.json.slice(0, 600)).slice(0, 2);
      const what = `seed ${seed}, request ${count}: ${one.transport} ${one.path} as ${one.as} ${JSON.stringify(one.headers).slice(0, 300)} ${body.join()}`;
      try {
        if (OPEN_ENDED.test(one.path) || one.headers.some(isFraming)) await this.#leaveOpen(first, one);
        else await this.#compare(one, first, leader, forwarding);
      } catch (cause) {
        this.#cluster.assertHealthy(what);
        throw new Error(`${String(cause)}\n${what}`, { cause });
      }
      this.#cluster.assertHealthy(what);
    }
    for (const socket of this.#open.splice(0)) socket.destroy();
  }

  #generateCase(values: AwkwardValues): Case {
    const request = generateRequest(values);
    const transport = values.chance(0.5)
      ? 'gRPC'
      : values.pick(['HTTP/1.1', 'HTTP/1.1', 'HTTP/1.1', 'HTTP/1.0', 'HTTP/0.9'] as const);
    const headers = values.chance(0.25) ? values.headers(transport === 'gRPC' ? GRPC_HEADERS : HTTP_HEADERS) : [];
    if (values.chance(0.02)) headers.push(...values.pick(FRAMING_HEADER_SETS));
    const as = values.chance(0.8) ? 'root' : 'anonymous';
    if (as === 'anonymous' && values.chance(0.6)) headers.unshift(...this.#limitedUser);
    return { ...request, transport, headers, as };
  }

  /** Writes more data than fits in one frame between nodes, as well as many small keys. */
  async #fillStore(): Promise<void> {
    for (let at = 0; at < 5; at++) await this.#require(asRoot(putAll([`big/${at}`], Buffer.alloc(1_000_000, at))));
    for (let at = 0; at < 1_000; at += 125) {
      const keys = Array.from({ length: 125 }, (_, more) => `many/${at + more}`);
      await this.#require(asRoot(putAll(keys, Buffer.from('v'))));
    }
  }

  /**
   * Checks that a node eventually returns a response that the leader has returned for the same request. An exact match
   * cannot be required, because leases expire and open calls write in the meantime, and the first of several identical
   * writes has a different result from the rest.
   */
  async #compare(
    one: Case,
    first: NodeProcess,
    leader: NodeProcess,
    forwarding: readonly NodeProcess[],
  ): Promise<void> {
    await this.#ask(first, one);
    if (NODE_SPECIFIC.test(one.path)) return;
    const answerOf = async (node: NodeProcess): Promise<string> => {
      const { status, body } = await this.#ask(node, one);
      return READS.test(one.path) ? `${status} ${body}` : status;
    };
    const expected = new Set([await answerOf(leader)]);
    for (const node of forwarding) {
      const agrees = async (): Promise<true | string> => {
        this.#cluster.assertHealthy(one.path);
        // Try twice, because a transaction can alternate between two results.
        for (let tries = 0; tries < 2; tries++) {
          const answer = await answerOf(node);
          if (expected.has(answer) || ONLY_AT_VOTERS.test(answer)) return true;
          if (tries === 1 && !expected.add(await answerOf(leader)).has(answer))
            return `${answer.slice(0, 300)}; the leader: ${[...expected].join(' or ').slice(0, 600)}`;
        }
        return true;
      };
      await until(`${node.id} answers as the leader does`, agrees, budget({ full: E2E_TIMEOUT_MS, long: 30_000 }));
    }
  }

  async #leaveOpen(node: NodeProcess, one: Case): Promise<void> {
    const socket = await this.#cluster.connect(node, one.transport === 'gRPC' ? 'h2' : 'http/1.1', one.as);
    void exchange(socket, one);
    if (this.#open.push(socket) > OPEN_MAX) this.#open.shift()?.destroy();
  }

  async #ask(node: NodeProcess, one: Case): Promise<Answer> {
    const socket = await this.#cluster.connect(node, one.transport === 'gRPC' ? 'h2' : 'http/1.1', one.as);
    let hasHung = false;
    socket.setTimeout(E2E_TIMEOUT_MS, () => {
      hasHung = true;
      socket.destroy();
    });
    const answer = await exchange(socket, one);
    assert.ok(!hasHung, `${node.id} does not answer`);
    const code = answer.status.split(' ', 1)[0] ?? '';
    this.statuses.set(code, (this.statuses.get(code) ?? 0) + 1);
    return answer;
  }

  async #require(one: Case): Promise<void> {
    const succeeds = async (): Promise<true | string> => {
      const { status } = await this.#ask(this.#cluster.nodes[0] as NodeProcess, one);
      return /^OK$|already exists/.test(status) || status;
    };
    await until(one.path, succeeds, E2E_TIMEOUT_MS);
  }
}

function isFraming([name]: Header): boolean {
  return name === 'content-length' || name === 'transfer-encoding';
}

function asRoot(request: EtcdRequest): Case {
  return { ...request, transport: 'gRPC', headers: [], as: 'root' };
}

function json(path: Path, body: string): Case {
  return { ...asRoot({ path, messages: [{ proto: Buffer.alloc(0), json: body }] }), transport: 'HTTP/1.1' };
}

describe('the etcd port under fuzzed requests', () => {
  for (const [kind, seeds] of [
    ['plain', [2]],
    ['secured', [3]],
  ] as const)
    it(`keeps a ${kind} cluster running, and every node responds as the leader does`, async (test) => {
      await using scratch = new Scratch();
      const cluster = await EtcdCluster.start(scratch, kind);
      const fuzzer = new Fuzzer(cluster);
      await fuzzer.runKnownCases();
      if (kind === 'secured') await fuzzer.addLimitedUser();
      let count = 0;
      for (const seed of fuzzSeeds(seeds)) {
        await fuzzer.runSeed(seed);
        count += REQUESTS_PER_SEED;
      }
      test.diagnostic(`${count} requests; answers by status: ${JSON.stringify(Object.fromEntries(fuzzer.statuses))}`);
      for (const node of cluster.nodes)
        assert.equal(await cluster.metric(node, 'funknode_node_internal_errors_total'), 0, node.id);
      await cluster.restart((await cluster.byRole())[1]);
      cluster.assertHealthy('a restart');
    });
});
