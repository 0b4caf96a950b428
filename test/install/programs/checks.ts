/**
 * The checks that run on an embedded node in each environment, before it stops. They exercise a recipe, a task, and
 * each feature that could depend on a file in the package, a second thread or a shared clock. This file is copied into
 * the installed project, so it imports only the package and Node.js built-in modules.
 */
import * as assert from 'node:assert';
import { readdirSync } from 'node:fs';
import { get } from 'node:http';
import { connect } from 'node:http2';
import { FunkError, FunkNode, formatEndpoint, type NodeOptions, UnknownNodeError } from 'funknode';
import { connectKv, connectManagement, readCredential } from 'funknode/client';
import { coordination, TimedOutError } from 'funknode/recipes';
import { runTasks } from 'funknode/tasks';

export const OPTIONS: NodeOptions = JSON.parse(process.env['EXAMPLE_OPTIONS'] ?? '{}') as NodeOptions;

const TIMEOUT_MS = 120_000;
const CLOCK_ERROR_MS = 500;

export async function check(node: FunkNode): Promise<void> {
  assert.notStrictEqual(node.dataDir, undefined, 'the log is on disk');
  await checkRecipes(node);
  await checkTasks(node);
  await assert.rejects(node.handle.removeNode('nobody' as never), (error: Error) => {
    assert.ok(error instanceof UnknownNodeError && error instanceof FunkError, String(error));
    return error.name === 'UnknownNodeError';
  });
  if (process.env['EXAMPLE_CHECKS'] !== 'recipe') {
    if (node.tls === undefined) await checkServers(node);
    await checkSecondNode(node);
  }
  console.log('all checks passed');
}

function address(node: FunkNode, name: string): string {
  const endpoint = node.view().endpoints.get(`ep.${name}`);
  assert.ok(endpoint !== undefined, `${name} is not among ${[...node.view().endpoints.keys()].join()}`);
  return formatEndpoint(endpoint);
}

async function checkRecipes(node: FunkNode): Promise<void> {
  const embedded = coordination(node, { namespace: 'shop' });
  const other = coordination(node.tls === undefined ? address(node, 'client') : node, { namespace: 'shop' });
  const first = await embedded.lock('invoice-17');
  await assert.rejects(other.lock('invoice-17', { timeoutMs: 0 }), TimedOutError);
  await first.release();
  const second = await other.lock('invoice-17');
  assert.ok(second.held() && second.token > first.token);
  await new Promise((resolve) => other.schedule('report', '* * * * * *', async () => resolve(undefined)));
  await Promise.all([embedded.close(), other.close()]);
}

async function checkTasks(node: FunkNode): Promise<void> {
  const checkpoints: boolean[] = [];
  let onStarted = (): void => undefined;
  const relay = runTasks(node, 'relay', 1, async ({ signal, held }) => {
    onStarted();
    await new Promise((resolve) => signal.addEventListener('abort', resolve));
    checkpoints.push(held());
  });
  await new Promise<void>((resolve) => {
    onStarted = resolve;
  });
  await relay.stop();
  assert.strictEqual(checkpoints.join(), 'true');
}

async function checkServers(node: FunkNode): Promise<void> {
  const management = address(node, 'clusterfunk.management');
  const client = await connectManagement(management, { timeoutMs: TIMEOUT_MS, connectTimeoutMs: TIMEOUT_MS });
  assert.match(JSON.stringify(await client.status()), /"version":"\d+\.\d+\.\d+"/);
  client.close();
  const kv = connectKv(management);
  await kv.put('colour', 'green');
  assert.strictEqual((await node.kv.get('colour'))?.text, 'green');
  await kv.close();
  assert.match(await listServices(management), /funk\.v1\.Node/);
  assert.match(await getText(`http://${address(node, 'http')}/metrics`), /^funknode_/m);
  assert.match(await getText(`http://${address(node, 'http')}/console/page.css`), /color/);
}

/**
 * Checks that each shard has exactly one owner after the shards are divided with a second node, whose thread starts
 * long after the application's.
 */
async function checkSecondNode(node: FunkNode): Promise<void> {
  const token = node.tls && { token: await createToken(node) };
  const second = new FunkNode({ ...OPTIONS, secure: false, ...token, join: address(node, 'serf'), inMemory: true });
  const startedAt = Date.now();
  await second.start();
  await second.ready();
  const shards = Array.from({ length: node.shards.count }, (_, shard) => shard);
  const isDivided = (): boolean =>
    shards.some((shard) => second.owns(shard)) && shards.every((shard) => !node.owns(shard) !== !second.owns(shard));
  for (const end = Date.now() + TIMEOUT_MS; !isDivided(); await new Promise((resolve) => setTimeout(resolve, 50)))
    assert.ok(Date.now() < end, 'each shard has exactly one owner');
  const ageMs = second.now() - second.view().stateSince;
  assert.ok(ageMs <= Date.now() - startedAt + CLOCK_ERROR_MS, `now() is on the node's clock: ${ageMs}`);
  await second.stop();
  assert.ok(shards.every((shard) => second.owns(shard) === undefined));
}

/** Creates a join token, using the credential that the first node of a secured cluster saves for its user. */
async function createToken(node: FunkNode): Promise<string> {
  const directory = `${process.env['HOME']}/.config/funkctl`;
  const credentials = readCredential(`${directory}/${readdirSync(directory).find((name) => name.endsWith('.json'))}`);
  const client = await connectManagement(address(node, 'clusterfunk.management'), {
    credentials,
    timeoutMs: TIMEOUT_MS,
    connectTimeoutMs: TIMEOUT_MS,
  });
  const { token } = await client.createToken({ nodeRole: 'voter' });
  client.close();
  return token;
}

function getText(url: string): Promise<string> {
  return new Promise((resolve, reject) => {
    get(url, { agent: false }, (response) => {
      let text = '';
      response.on('data', (bytes: Buffer) => (text += bytes.toString())).on('end', () => resolve(text));
    }).on('error', reject);
  });
}

/** Lists the services using gRPC server reflection. */
function listServices(management: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const session = connect(`http://${management}`).on('error', reject);
    const path = '/grpc.reflection.v1.ServerReflection/ServerReflectionInfo';
    const headers = { ':method': 'POST', ':path': path, 'content-type': 'application/grpc', te: 'trailers' };
    const stream = session.request(headers).on('error', reject);
    let text = '';
    stream.on('data', (bytes: Buffer) => (text += bytes.toString('latin1')));
    stream.on('end', () => session.close(() => resolve(text)));
    // This frame holds a two-byte message with an empty `list_services` field.
    stream.end(Buffer.from([0, 0, 0, 0, 2, 0x3a, 0]));
  });
}
