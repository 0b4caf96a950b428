/** Fuzzes mDNS discovery with queries and responses that are multicast on the loopback interface. */
import { createSocket, type Socket } from 'node:dgram';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { ALL_SERVICE_TYPES, SERVICE_TYPE } from '../../../src/servers/discovery/records.ts';
import { serfService } from '../../../src/servers/discovery/serf-records.ts';
import type { AwkwardValues } from '../awkward-values.ts';
import { sendDatagram } from './gossip.ts';
import { CLUSTER_NAME } from './target.ts';

const MDNS_PORT = 5353;
const TYPES = { a: 1, ptr: 12, txt: 16, aaaa: 28, srv: 33, opt: 41, nsec: 47, any: 255 } as const;
const PACKETS_PER_ROUND = 20;

export async function fuzzMdns(values: AwkwardValues, rounds: number): Promise<void> {
  // Responses are accepted only from the mDNS port. A query from another port gets a unicast response.
  const sockets = await Promise.all([MDNS_PORT, 0].map(openSocket));
  try {
    for (let round = 0; round < rounds; round++) {
      for (let count = 0; count < PACKETS_PER_ROUND; count++)
        await sendDatagram(values.pick(sockets), generatePacket(values), MDNS_PORT, '224.0.0.251');
      await sleep(20);
    }
  } finally {
    for (const socket of sockets) socket.close();
  }
}

async function openSocket(port: number): Promise<Socket> {
  const socket = createSocket({ type: 'udp4', reuseAddr: true }).bind(port, '127.0.0.1');
  await once(socket, 'listening');
  socket.setMulticastInterface('127.0.0.1');
  return socket;
}

function generatePacket(values: AwkwardValues): Buffer {
  const service = values.pick([SERVICE_TYPE, serfService(CLUSTER_NAME)]);
  const node = values.pick(['n1', 'n2', 'f1', values.string(20)]);
  const instance = encodeName(Buffer.from(`${CLUSTER_NAME}_${values.pick(['serf', 'mgmt'])}_${node}`), service);
  const host = encodeName(values.bytes(63), 'local');
  const usual = encodeName(undefined, service);
  const odd = (): Buffer =>
    values.pick([
      instance,
      host,
      encodeName(values.bytes(63), service),
      encodeName(undefined, ALL_SERVICE_TYPES),
      Buffer.of(0xc0, 12),
      Buffer.of(0),
    ]);
  const number = (): number => Number(BigInt.asUintN(16, values.integer()));
  const questions = values.chance(0.5)
    ? []
    : [usual, ...Array.from({ length: values.pick([0, 1, 3, 70]) }, odd)].map((name, at) =>
        Buffer.concat([
          name,
          uint16s(
            at === 0 ? TYPES.ptr : values.pick([...Object.values(TYPES), number()]),
            values.pick([1, 0x8001, number()]),
          ),
        ]),
      );
  const text = values.pick([Buffer.from(`cluster=${CLUSTER_NAME}`), values.bytes(255)]);
  const records = (
    [
      [usual, TYPES.ptr, instance],
      [instance, TYPES.srv, Buffer.concat([uint16s(0, 0, number()), host])],
      [instance, TYPES.txt, Buffer.concat([Buffer.of(text.length), text])],
      [host, TYPES.a, Buffer.of(values.pick([127, 127, 0, 224, 255]), 0, 0, values.below(4))],
      [host, TYPES.aaaa, Buffer.alloc(16, values.pick([0, 255]))],
    ] as const
  ).map(([name, type, data]) => {
    const isOdd = values.chance(0.05);
    const content = isOdd ? values.bytes(300) : data;
    const ttl = values.pick([
      [0, 120],
      [0, 0],
      [0, 1],
      [0xffff, 0xffff],
    ]);
    return Buffer.concat([
      values.chance(0.05) ? odd() : name,
      uint16s(isOdd ? values.pick(Object.values(TYPES)) : type, 1, ...ttl, content.length),
      content,
    ]);
  });
  const answers = questions.length > 0 && values.chance(0.7) ? [] : records;
  const flags = questions.length === 0 ? 0x8400 : values.pick([0, 0, 0x200]);
  return Buffer.concat([uint16s(number(), flags, questions.length, answers.length, 0, 0), ...questions, ...answers]);
}

/** Encodes a DNS name whose first label can contain any bytes, including dots. */
function encodeName(label: Buffer | undefined, rest: string): Buffer {
  const labels = [label?.subarray(0, 63) ?? Buffer.alloc(0), ...rest.split('.').map((part) => Buffer.from(part))];
  return Buffer.concat([
    ...labels.filter(({ length }) => length > 0).flatMap((part) => [Buffer.of(part.length), part]),
    Buffer.of(0),
  ]);
}

function uint16s(...numbers: readonly number[]): Buffer {
  return Buffer.from(numbers.flatMap((number) => [number >> 8, number & 0xff]));
}
