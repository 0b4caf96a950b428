/** Fuzzes gossip over UDP and TCP, and the liveness port, as a member that has the gossip key. */
import { createSocket, type Socket } from 'node:dgram';
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { guardPacket, guardStream, type GossipGuard, NO_GUARD } from '../../../src/wire/memberlist/guard.ts';
import {
  type Alive,
  type DatagramMessage,
  encodeDatagramMessage,
  encodeUser,
} from '../../../src/wire/memberlist/messages.ts';
import { compressIfShorter, encodePacket, makeCompound } from '../../../src/wire/memberlist/packet.ts';
import { encodePushPull, encodeStreamUser, NODE_STATES } from '../../../src/wire/memberlist/stream.ts';
import { encodeFilter } from '../../../src/wire/serf/filters.ts';
import { encodeSerfMessage, type SerfMessage } from '../../../src/wire/serf/messages.ts';
import { encodeNameClaim } from '../../../src/wire/serf/name-claim.ts';
import { encodeQueryPayload } from '../../../src/wire/serf/payloads.ts';
import { encodePushPull as encodeSerfState } from '../../../src/wire/serf/push-pull.ts';
import { encodeTagSetMessage } from '../../../src/wire/serf/tag-set.ts';
import { encodeTags } from '../../../src/wire/serf/tags.ts';
import type { AwkwardValues } from '../awkward-values.ts';
import { CLUSTER_NAME, exchange, PORTS, type Target } from './target.ts';
import { encodeVaried, type Variation } from './variation.ts';

const HOME: Uint8Array = Uint8Array.of(127, 0, 0, 9);
/** The minimum, maximum and current versions of memberlist's protocol, followed by those of Serf's. */
const VERSIONS: readonly (readonly number[])[] = [
  [1, 5, 2, 2, 5, 4],
  [1, 5, 2, 2, 5, 5],
  [1, 2, 1, 2, 2, 2],
  [1, 5, 5, 2, 5, 3],
  [0, 0, 0, 0, 0, 0],
  [9, 1, 255, 9, 1, 255],
  [1, 5, 2],
];
const QUERIES: readonly string[] = [
  'load',
  'load',
  '_serf_ping',
  '_serf_conflict',
  '_serf_list-keys',
  '_serf_install-key',
  '_serf_remove-key',
  '_serf_',
];
const TAGS: readonly string[] = [
  'fn.role',
  'fn.reads',
  'fn.weight',
  'fn.app',
  'fn.yields',
  'fn.removed',
  'fn.authority',
  'fn.tags',
  'fn.plain',
  'fn.storage',
  'fn.ailment',
  'fn.priority',
  'fn.deployment',
  'zone',
  'ep.http',
  'ep.liveness',
  'ep.raft',
  'ep.x',
];
const DATAGRAM_BYTES_MAX = 65_000;
const PACKETS_PER_ROUND = 30;

export async function fuzzGossip(target: Target, values: AwkwardValues, rounds: number): Promise<void> {
  using client = await target.client(target.leader);
  const [{ members }, keyring] = await Promise.all([
    client.members(),
    target.isSecured ? client.keys('list') : undefined,
  ]);
  const keys = (keyring?.primaryKeys ?? []).map(({ key }) => Buffer.from(key, 'base64'));
  const guard: GossipGuard = { ...NO_GUARD, keys };
  const messages = new GossipMessages(values, new Map(Object.entries(members[0]?.tags ?? {})));
  const socket = createSocket('udp4');
  try {
    for (let round = 0; round < rounds; round++) {
      const { host } = values.pick(target.nodes);
      for (let count = 0; count < PACKETS_PER_ROUND; count++)
        await sendDatagram(socket, guardPacket(messages.packet(), guard, values.random), PORTS.gossip, host);
      await sendDatagram(socket, values.bytes(1_025), PORTS.liveness, host);
      const streams = [0, 1].map(() => guardStream(messages.stream(), guard, 'dialed', values.random));
      await Promise.all(streams.map((bytes) => exchange(connect(PORTS.gossip, host), bytes, 50)));
    }
    // Allow time for gossip to spread and for timers to fire.
    await sleep(500);
  } finally {
    socket.close();
  }
}

export function sendDatagram(socket: Socket, bytes: Uint8Array, port: number, host: string): Promise<void> {
  return new Promise((resolve, reject) =>
    socket.send(bytes.subarray(0, DATAGRAM_BYTES_MAX), port, host, (error) =>
      error === null ? resolve() : reject(error),
    ),
  );
}

class GossipMessages {
  readonly #values: AwkwardValues;
  /** The tags of a real node, which the fake members imitate. */
  readonly #tags: ReadonlyMap<string, string>;
  readonly #names: readonly string[];
  #time = 100;

  constructor(values: AwkwardValues, tags: ReadonlyMap<string, string>) {
    this.#values = values;
    this.#tags = tags;
    this.#names = ['f1', 'f2', '__proto__', 'constructor', ...Array.from({ length: 6 }, () => values.string(1_025))];
  }

  packet(): Uint8Array {
    const values = this.#values;
    let bytes = this.#datagram();
    for (let depth = values.pick([0, 0, 0, 1, 2, 6]); depth > 0 && bytes.length < DATAGRAM_BYTES_MAX; depth--)
      bytes = values.chance(0.5)
        ? makeCompound([bytes, this.#datagram().subarray(0, DATAGRAM_BYTES_MAX)])
        : compressIfShorter(bytes);
    return encodePacket(bytes, { compression: false, checksum: values.chance(0.5) });
  }

  stream(): Uint8Array {
    const values = this.#values;
    if (values.chance(0.1)) return this.#datagram();
    if (values.chance(0.3)) return encodeStreamUser(this.#serfMessage());
    const time = this.#time;
    const name = this.#name();
    const events = [{ lamportTime: time, events: [{ name: 'deploy', payload: HOME }] }];
    const times = { memberTime: time, eventTime: time, queryTime: time, statusTimes: new Map([[name, time]]) };
    const userState = this.#encode(
      { kind: 'pushPull' as const, ...times, events, leftMembers: [this.#name()] },
      encodeSerfState,
    );
    const nodes = Array.from({ length: values.below(4) }, () => {
      const { node, ...alive } = this.#alive();
      return { ...alive, name: node, state: values.pick(NODE_STATES) };
    });
    const bytes = encodePushPull({ join: values.chance(0.5), nodes, userState });
    return values.chance(0.3) ? compressIfShorter(bytes) : bytes;
  }

  #datagram(): Uint8Array {
    if (this.#values.chance(0.5)) return encodeUser(this.#serfMessage());
    const node = this.#name();
    const from = this.#name();
    const sequence = this.#values.below(40);
    const source = { sourceAddress: HOME, sourcePort: PORTS.gossip, sourceNode: from };
    const alive = this.#alive();
    const message = this.#values.pick<DatagramMessage>([
      alive,
      alive,
      alive,
      { kind: 'ping', node, sequence, ...source },
      { kind: 'indirectPing', node, sequence, target: HOME, port: PORTS.gossip, nack: true, ...source },
      { kind: 'ack', sequence, payload: HOME },
      { kind: 'nack', sequence },
      { kind: 'suspect', incarnation: this.#time, node, from },
      { kind: 'dead', incarnation: this.#time, node, from },
    ]);
    return this.#encode(message, encodeDatagramMessage, message.kind === 'alive' ? [] : ['n1', 'n2']);
  }

  /**
   * Generates an alive message. It never uses the name of a real node, because one of two members with the same name is
   * expected to stop.
   */
  #alive(): Alive {
    const values = this.#values;
    const endpoint = values.pick([
      `127.0.0.9:${PORTS.peer}`,
      '127.0.0.1:0',
      '[::1]:1',
      '[%]:1',
      `${values.string(40)}:1`,
    ]);
    const tags = new Map([...this.#tags].map(([name, value]) => [name, name.startsWith('ep.') ? endpoint : value]));
    for (let count = values.below(3); count > 0; count--)
      tags.set(
        values.pick([values.pick(TAGS), values.string(40)]),
        values.pick([values.string(40), String(values.number()), 'non-voter']),
      );
    const meta = values.chance(0.3) ? new Map([...tags].slice(-2)) : tags;
    const versions = Uint8Array.from(values.pick(values.chance(0.7) ? VERSIONS.slice(0, 2) : VERSIONS));
    const node = values.pick(this.#names);
    const port = 8_000 + this.#names.indexOf(node);
    return {
      kind: 'alive',
      incarnation: this.#time++,
      node,
      address: HOME,
      port,
      meta: this.#encode(meta, encodeTags),
      versions,
    };
  }

  #serfMessage(): Uint8Array {
    const values = this.#values;
    const node = this.#name();
    const lamportTime = this.#time++;
    const id = values.below(1_000);
    const at = { address: HOME, port: PORTS.gossip };
    if (values.chance(0.1))
      return this.#encode({ kind: 'tagSetRequest' as const, node, digest: '1:1:a' }, encodeTagSetMessage, ['n1']);
    if (values.chance(0.05)) {
      const claim = { node: 'f1', clusterName: CLUSTER_NAME, run: 'r', dataId: 'd', stage: 1, lastIndex: 1, term: 1 };
      const address = { host: '127.0.0.9', port: PORTS.gossip };
      return this.#encode({ kind: 'nameClaim' as const, to: 'n1', claim: { ...claim, address } }, encodeNameClaim);
    }
    const filter = this.#encode(
      values.pick([
        { kind: 'nodes', names: ['n1', 'n2'] },
        { kind: 'tag', tag: 'zone', expression: '.*' },
      ] as const),
      encodeFilter,
    );
    const payload = values.pick([
      HOME,
      Buffer.from(node),
      encodeQueryPayload({ kind: 'keyRequest', key: values.bytes(16) }),
    ]);
    const response = { kind: 'queryResponse', lamportTime, id, from: node, flags: values.below(2), payload } as const;
    const query = {
      kind: 'query',
      lamportTime,
      id,
      name: values.pick(QUERIES),
      payload,
      ...at,
      sourceNode: node,
      flags: 1,
      relayFactor: 1,
      timeoutNs: 1e9,
    } as const;
    const message = values.pick<SerfMessage>([
      { kind: 'joinIntent', lamportTime, node },
      { kind: 'leaveIntent', lamportTime, node, prune: false },
      { kind: 'userEvent', lamportTime, name: values.string(40), payload, coalesce: false },
      { ...query, filters: [filter] },
      { ...query, filters: undefined },
      response,
      { kind: 'relay', ...at, zone: '', node, message: encodeSerfMessage(response) },
    ]);
    return this.#encode(message, encodeSerfMessage);
  }

  #name(): string {
    return this.#values.pick([...this.#names, 'n1', 'n2']);
  }

  #encode<T>(message: T, encode: (message: T) => Uint8Array, moreWords: readonly string[] = []): Uint8Array {
    const how: Variation = {
      rate: this.#values.pick([0, 0.05, 0.3]),
      words: [...this.#names, ...moreWords],
      lengthMax: this.#values.pick([40, 1_025, 60_000]),
    };
    return encodeVaried(this.#values, message, how, encode);
  }
}
