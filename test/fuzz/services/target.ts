/**
 * The cluster under test, which consists of two real nodes with every service enabled and event handlers configured.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect as connectHttp2, type ClientHttp2Session } from 'node:http2';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { connect as connectTls } from 'node:tls';
import { connectManagement, type ManagementClient, readCredential } from '../../../src/client.ts';
import type { Credential } from '../../../src/io/tls/credential-file.ts';
import { clusterTls } from '../../../src/io/tls/secure-options.ts';
import { type Endpoint, formatEndpoint } from '../../../src/model/endpoint.ts';
import { type NodeProcess, E2E_TIMEOUT_MS, type Scratch } from '../../e2e/support/node-process.ts';
import { until } from '../../support/until.ts';

export const CLUSTER_NAME = 'fuzzed';
export const RPC_KEY = 'key';
/** The fuzzer has its own network namespace, so the ports are fixed. Each node has its own address. */
export const PORTS = { gossip: 7946, peer: 7947, management: 7948, liveness: 7949, http: 7950, serfRpc: 7373 } as const;

export interface TargetNode {
  readonly id: string;
  readonly host: string;
  readonly process: NodeProcess;
}

export class Target {
  readonly leader: TargetNode;
  readonly follower: TargetNode;
  /** The root user's credential, or undefined for a plain cluster. */
  readonly #credential: Credential | undefined;

  private constructor(leader: TargetNode, follower: TargetNode, credential: Credential | undefined) {
    this.leader = leader;
    this.follower = follower;
    this.#credential = credential;
  }

  static async start(scratch: Scratch, security: 'plain' | 'secured'): Promise<Target> {
    const leader = startNode(scratch, 1, [security === 'plain' ? '--bootstrap' : '--secure']);
    await leader.process.waitForState('Operational');
    const joining = ['--join', `${leader.host}:${PORTS.gossip}`];
    let credential: Credential | undefined;
    if (security === 'secured') {
      const line = await leader.process.waitFor('secured', ({ fields }) => 'credential' in fields);
      credential = readCredential(String(line.fields['credential']));
      using client = await connectTo(leader, credential);
      joining.push('--token', (await client.createToken({ nodeRole: 'voter' })).token);
    }
    const follower = startNode(scratch, 2, joining);
    await follower.process.waitForState('Operational');
    return new Target(leader, follower, credential);
  }

  get nodes(): readonly TargetNode[] {
    return [this.leader, this.follower];
  }

  get isSecured(): boolean {
    return this.#credential !== undefined;
  }

  client(node: TargetNode): Promise<ManagementClient> {
    return connectTo(node, this.#credential);
  }

  /** Opens a connection. In a secured cluster, it uses TLS with either root's certificate or no certificate. */
  open(at: Endpoint, protocol: 'h2' | 'http/1.1', as: 'root' | 'anonymous'): Socket {
    if (this.#credential === undefined) return connect(at);
    const { authorities } = this.#credential;
    return connectTls({
      ...at,
      ...clusterTls(as === 'root' ? this.#credential : { authorities }),
      ALPNProtocols: [protocol],
    });
  }

  session(at: Endpoint, as: 'root' | 'anonymous'): ClientHttp2Session {
    const options = { createConnection: () => this.open(at, 'h2', as), maxSendHeaderBlockLength: 1 << 20 };
    // A session error also fails the session's streams, and is handled there.
    return connectHttp2(`http://${formatEndpoint(at)}`, options).on('error', () => undefined);
  }

  /** Asserts that both processes are running and responsive, and have neither logged nor counted an internal error. */
  async assertHealthy(): Promise<void> {
    for (const node of this.nodes) {
      let page = '';
      const scrape = async (): Promise<string | true> => {
        assertNoErrorLogged(node);
        const socket = this.open({ host: node.host, port: PORTS.http }, 'http/1.1', 'root');
        let failure = '';
        socket.on('error', ({ message }) => (failure = message));
        page = (await exchange(socket, 'GET /metrics HTTP/1.0\r\n\r\n', E2E_TIMEOUT_MS)).toString();
        return page.startsWith('HTTP/1.1 200') || `${failure}${page.slice(0, 300)}`;
      };
      await until(`${node.id} serves its metrics`, scrape, E2E_TIMEOUT_MS);
      assertNoErrorLogged(node);
      const counts = page.match(/^funknode_node_internal_errors_total.*/gm) ?? [];
      assert.ok(counts.length > 0, 'the counter of internal errors is exported');
      assert.deepEqual(
        counts.filter((line) => !line.endsWith(' 0')),
        [],
      );
    }
  }
}

/** Sends bytes, and resolves with everything received until the connection closes or is idle for `idleMs`. */
export async function exchange(socket: Socket, bytes: Uint8Array | string, idleMs: number): Promise<Buffer> {
  const parts: Buffer[] = [];
  socket.on('data', (part: Buffer) => parts.push(part));
  socket.setTimeout(idleMs, () => socket.destroy()).write(bytes);
  // A reset is one way to reject a request.
  await once(socket, 'close').catch(() => undefined);
  return Buffer.concat(parts);
}

function assertNoErrorLogged({ id, process: node }: TargetNode): void {
  const errors = node.lines.filter(({ event }) => event === 'internalError' || event === 'broken');
  assert.ok(errors.length === 0, `${id} logged ${errors.map(({ fields }) => JSON.stringify(fields)).join('\n')}`);
  assert.ok(node.isRunning, `${id} has exited:\n${node.output.slice(-3_000)}`);
}

function connectTo({ host }: TargetNode, credentials: Credential | undefined): Promise<ManagementClient> {
  const limits = { timeoutMs: E2E_TIMEOUT_MS, connectTimeoutMs: E2E_TIMEOUT_MS };
  return connectManagement(`${host}:${PORTS.management}`, { ...limits, ...(credentials && { credentials }) });
}

function startNode(scratch: Scratch, number: number, args: readonly string[]): TargetNode {
  const id = `n${number}`;
  const host = `127.0.0.${number}`;
  const services = ['--zeroconf', '--serf-discover', CLUSTER_NAME, '--shards', '64', '--log-level', 'debug'];
  const rpc = ['--serf-rpc-addr', `${host}:${PORTS.serfRpc}`, '--serf-rpc-auth', RPC_KEY];
  const node = scratch.start({
    id,
    cluster: CLUSTER_NAME,
    interface: host,
    env: { XDG_CONFIG_HOME: join(scratch.directory, 'config') },
    args: [...args, ...services, ...rpc, '--event-handler', 'cat'],
  });
  return { id, host, process: node };
}
