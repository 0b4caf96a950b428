/** Fuzzes the Serf agent RPC. */
import { connect } from 'node:net';
import { MsgpackWriter } from '../../../src/wire/msgpack/writer.ts';
import type { RpcBodies } from '../../../src/wire/serf/rpc-request.ts';
import type { AwkwardValues } from '../awkward-values.ts';
import { exchange, PORTS, RPC_KEY, type Target } from './target.ts';
import { vary, type Variation } from './variation.ts';

const KEY = { Key: 'vbitCcJNwNP4aEWHgofjMg==' };
const PAYLOAD: Uint8Array = Uint8Array.of(1);

/**
 * One valid body for each command except `leave`, which would stop the node. The compiler reports any missing command.
 */
const BODIES: { readonly [Command in Exclude<keyof RpcBodies, 'leave'>]: RpcBodies[Command] } = {
  handshake: { Version: 1 },
  auth: { AuthKey: RPC_KEY },
  event: { Name: 'deploy', Payload: PAYLOAD, Coalesce: false },
  'force-leave': { Node: 'n3', Prune: false },
  join: { Existing: ['127.0.0.1:1'], Replay: false },
  members: {},
  'members-filtered': { Name: 'n.', Status: 'alive', Tags: new Map([['zone', '.*']]) },
  tags: { Tags: new Map([['zone', 'a']]), DeleteTags: ['role'] },
  stream: { Type: '*' },
  monitor: { LogLevel: 'trace' },
  stop: { Stop: 3 },
  query: {
    FilterNodes: ['n1', 'n2'],
    FilterTags: new Map([['zone', '.*']]),
    Name: 'load',
    Payload: PAYLOAD,
    RelayFactor: 1,
    RequestAck: true,
    Timeout: 1e9,
  },
  respond: { ID: 1, Payload: PAYLOAD },
  'install-key': KEY,
  'use-key': KEY,
  'remove-key': KEY,
  'list-keys': {},
  stats: {},
  'get-coordinate': { Node: 'n1' },
};

const WORDS: readonly string[] = [
  'n1',
  'n2',
  'role',
  'zone',
  'user:',
  'query',
  '_serf_ping',
  '_serf_conflict',
  'ep.x',
  'fn.weight',
];
const IDLE_MS = 200;
const CONCURRENCY = 10;

/** Opens several connections per round, each with pipelined requests. Resolves with the number of bytes received. */
export async function fuzzSerfRpc(target: Target, values: AwkwardValues, rounds: number): Promise<number> {
  let answered = 0;
  const send = async (): Promise<void> => {
    const how = { rate: values.pick([0.1, 0.4]), words: WORDS, lengthMax: values.pick([40, 40, 1_025, 65_536]) };
    const commands = Array.from({ length: 8 }, () => values.pick(Object.keys(BODIES)));
    const opening = ['handshake', 'auth'].map((command, seq) =>
      encodeRequest(values, command, seq, { ...how, rate: 0.05 }),
    );
    const requests = commands.map((command, at) => encodeRequest(values, command, 2 + at, how));
    const socket = connect(PORTS.serfRpc, values.pick(target.nodes).host);
    const answer = await exchange(socket, Buffer.concat([...opening, ...requests]), IDLE_MS);
    answered += answer.length;
  };
  for (let round = 0; round < rounds; round++) await Promise.all(Array.from({ length: CONCURRENCY }, send));
  return answered;
}

function encodeRequest(values: AwkwardValues, command: string, seq: number, how: Variation): Uint8Array {
  const writer = new MsgpackWriter(128, values.pick(['raw', 'parted']));
  const body: object = BODIES[command as keyof typeof BODIES];
  writeValue(writer, { Command: command, Seq: values.chance(how.rate / 4) ? values.integer() : seq });
  if (Object.keys(body).length === 0) return writer.finish();
  const fields: [string, unknown][] = Object.entries(vary(values, body, how));
  const isNested = values.chance(how.rate / 4);
  writer.mapHeader(fields.length + Number(isNested));
  for (const [name, value] of fields)
    writeValue(writer.text(name), typeof value === 'number' && values.chance(how.rate / 2) ? values.integer() : value);
  // Add an unknown field with deeply nested arrays, which the node skips.
  if (isNested) writer.text(values.string(40)).raw(Buffer.alloc(values.depth(), 0x91)).nil();
  return writer.finish();
}

function writeValue(writer: MsgpackWriter, value: unknown): void {
  if (typeof value === 'string') writer.text(value);
  else if (typeof value === 'boolean') writer.bool(value);
  else if (typeof value === 'number' || typeof value === 'bigint') writer.int(BigInt.asIntN(64, BigInt(value)));
  else if (value instanceof Uint8Array) writer.bytes(value);
  else if (Array.isArray(value)) {
    writer.arrayHeader(value.length);
    for (const item of value) writeValue(writer, item);
  } else {
    const entries = value instanceof Map ? [...value] : Object.entries(value as object);
    writer.mapHeader(entries.length);
    for (const part of entries.flat()) writeValue(writer, part);
  }
}
