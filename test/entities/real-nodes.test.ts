/** Entities on real nodes in this process: their port, TLS, traces, metrics and PostgreSQL. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { connect as connectTls } from 'node:tls';
import { trace } from '@opentelemetry/api';
import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-node';
import { connectManagement, readCredential } from '../../src/client.ts';
import { type Entities, type EntitiesOptions, Entity, entities } from '../../src/entities.ts';
import { encodeRequest } from '../../src/entities/calls/messages.ts';
import { type Endpoint, FunkNode, formatEndpoint, type NodeOptions } from '../../src/index.ts';
import { skipWithoutPostgres, startPostgres } from '../peers/postgres.ts';
import { freePort } from '../support/ports.ts';
import { tempDir } from '../support/temp-dir.ts';
import { until } from '../support/until.ts';

class Note extends Entity {
  state: unknown = '';
  write(value: unknown): void {
    trace.getTracer('test').startSpan('inside').end();
    this.state = value;
  }
  read(): unknown {
    return this.state;
  }
  expire(): void {
    this.setAlarm(50);
  }
  onAlarm(): void {
    this.destroy();
  }
}

const PATIENT = { timeoutMs: 60_000 };
const folder = tempDir('entity-nodes');
process.env['XDG_CONFIG_HOME'] = folder;

interface App {
  readonly node: FunkNode;
  readonly app: Entities;
}

async function start(t: TestContext, nodeOptions: NodeOptions, options: EntitiesOptions = {}): Promise<App> {
  const node = new FunkNode({ interface: '127.0.0.1', dataDir: tempDir('entity-node'), ...nodeOptions });
  const app = entities(node, { Note }, options);
  t.after(() => node.stop());
  await node.start();
  await node.ready({ timeoutMs: 60_000 });
  return { node, app };
}

const endpointOf = ({ node }: App, name: string): Endpoint => node.endpoints(name).get(node.id) as Endpoint;

/** Resolves with the reply to a well-formed request, or with an empty string if the node closes the connection. */
async function askDirectly({ node }: App, socket: ReturnType<typeof connect>): Promise<string> {
  const greeting = JSON.stringify(['funknode-entities', 1, 'entities', String(node.view().clusterId), node.id]);
  const ids = { caller: '', slot: '', seq: 0, floor: 0, epoch: 0, timeoutMs: 1, deadline: 0 };
  const request = { ...ids, kind: 'call', entity: 'Note/a', method: 'read', payload: '[]', chain: [] } as const;
  socket.write(`${greeting}\n${encodeRequest(1, { ...request, trace: undefined })}\n`);
  const reply = await new Promise<string>((resolve) => {
    socket.on('error', () => undefined).on('close', () => resolve(''));
    socket.on('data', (bytes) => resolve(String(bytes)));
  });
  socket.destroy();
  return reply;
}

describe('entities on real nodes', () => {
  it('admit only nodes to a secured port, and carry large values, traces and metrics', async (t) => {
    const first = await start(t, { clusterName: 'notes', bootstrap: true, secure: true });
    const credentials = readCredential(join(folder, 'funkctl', 'notes.json'));
    const management = formatEndpoint(endpointOf(first, 'clusterfunk.management'));
    const client = await connectManagement(management, { credentials });
    t.after(() => client.close());
    const { token } = await client.createToken({ nodeRole: 'voter' });
    const second = await start(t, { clusterName: 'notes', join: formatEndpoint(endpointOf(first, 'serf')), token });
    const key = Array.from({ length: 99 }, (_, at) => `k${at}`).find(
      (one) => second.node.ownerOf(one) === first.node.id,
    );
    const note = second.app.get(Note, key as string, PATIENT);

    const exporter = new InMemorySpanExporter();
    new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register();
    const large = '🙂\n'.repeat(40_000);
    await note.write(large);
    const span = (name: string) => exporter.getFinishedSpans().findLast((one) => one.name === name);
    assert.equal(span('inside')?.parentSpanContext?.spanId, span('Note/write')?.spanContext().spanId ?? 'none');
    assert.equal(await note.read(), large);
    const saves = (): unknown => first.node.handle.stats().entities?.[0]?.counts.saves;
    await until('the node has the counters', () => saves() === 1);

    const at = { ...endpointOf(first, 'entities'), rejectUnauthorized: false };
    assert.match(await askDirectly(first, connectTls({ ...second.node.tls, ...at })), /^\[1,"retry"/);
    const user = { cert: credentials.certificate, key: credentials.key };
    for (const open of [() => connect(at), () => connectTls(at), () => connectTls({ ...at, ...user })])
      assert.equal(await askDirectly(first, open()), '');
    await client.removeNode(second.node.id);
    const isRejected = async () => (await askDirectly(first, connectTls({ ...second.node.tls, ...at }))) === '';
    await until('the removed node is rejected', isRejected);
  });

  it('wait for their port, and survive malformed input on it', async (t) => {
    const port = await freePort();
    const occupant = createServer().listen(port, '127.0.0.1');
    const errors: unknown[] = [];
    const only = await start(t, { bootstrap: true }, { port, onError: (error) => errors.push(error) });
    await until('the port is reported', () => String(errors[0]).includes('already in use'));
    occupant.close();
    await until('the port is published', () => endpointOf(only, 'entities')?.port === port);
    const { node } = only;
    const greeting = JSON.stringify(['funknode-entities', 1, 'entities', String(node.view().clusterId), node.id]);
    const afterGreeting = ['', '{}\t', '[1,"call"]\t[]', 'x'.repeat(3_000_000)].map((line) => `${greeting}\n${line}\n`);
    for (const input of ['GET / HTTP/1.1\r\n\r\n', ...afterGreeting]) {
      const socket = connect(port, '127.0.0.1').on('error', () => undefined);
      socket.resume().write(input);
      await once(socket, 'close').catch(() => undefined);
    }
    assert.match(await askDirectly(only, connect(port, '127.0.0.1')), /^\[1,"retry"/);
  });

  it('outlive their cluster and a crash of the server in PostgreSQL', { skip: skipWithoutPostgres() }, async (t) => {
    const postgres = await startPostgres();
    t.after(postgres.stop);
    const options = { postgres: postgres.url, onError: () => undefined };
    const key = `'); DROP TABLE x; --\\ "{é},`;
    const value = ['\0', '\ud800', 'NULL', new Map([[1, 2n]])];
    const old = await start(t, { bootstrap: true }, options);
    await old.app.get(Note, key, PATIENT).write(value);
    await old.node.stop();

    const { app, node } = await start(t, { bootstrap: true }, options);
    const note = app.get(Note, key, PATIENT);
    assert.deepEqual(await note.read(), value);
    await postgres.stop();
    await until('a call reports the failure', async () => {
      const outcome = await app
        .get(Note, 'b', { timeoutMs: 300 })
        .write(1)
        .then(() => assert.fail('the write succeeded'), String);
      return /PostgreSQL|has not responded/.test(outcome) || outcome;
    });
    const written = note.write('again');
    await postgres.start();
    await written;
    await note.expire();
    await until('the alarm has destroyed the note', async () => (await note.read()) === '');

    const wrong = entities(node, { Note }, { ...options, name: 'wrong', postgres: `${postgres.url}x` });
    await assert.rejects(wrong.get(Note, 'a', PATIENT).read(), { code: 'FUNK_STORE_REFUSED', message: /postgresx/ });
  });
});
