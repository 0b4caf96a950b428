/** A cluster of real nodes, and a client that checks that it keeps every acknowledged write. */
import assert from 'node:assert/strict';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connectKv, type KvClient } from '../../../../src/client.ts';
import { until } from '../../../support/until.ts';
import type { Ended } from '../../../tools/hosted-program.ts';
import { freshClusterName, type NodeProcess, E2E_TIMEOUT_MS, Scratch } from '../../support/node-process.ts';
import { adminEnvironment, funkctlAsAdmin, type SecuredStart, securedStart } from '../../support/secured-start.ts';

export type Security = 'plain' | 'secured';
export const IDS: readonly string[] = ['n1', 'n2', 'n3'];
const WRITE_MS = 500;

export class ThreeVoters implements AsyncDisposable {
  readonly #scratch: Scratch = new Scratch();
  readonly #cluster: string = freshClusterName();
  readonly #args: readonly string[];
  readonly #nodes: Map<string, NodeProcess> = new Map();
  #secured: SecuredStart | undefined;
  /** Every process that has been started so far. */
  readonly started: NodeProcess[] = [];

  constructor(args: readonly string[]) {
    this.#args = ['--zeroconf', '--flap-hold=0ms', '--shards=60', ...args];
  }

  async startAll(security: Security = 'plain'): Promise<void> {
    if (security === 'plain') {
      for (const id of IDS) this.start(id);
      return;
    }
    const first = this.start('n1', '--secure');
    this.#secured = await securedStart(this.#scratch, first);
    first.credentials = this.#secured.credentials;
    for (const id of IDS.slice(1)) this.add(id);
  }

  /** Starts a node for the first time. */
  add(id: string): NodeProcess {
    return this.#secured === undefined ? this.start(id) : this.start(id, '--token', this.#secured.token);
  }

  /** Deletes the data of a node that has stopped. */
  wipe(id: string): void {
    rmSync(join(this.#scratch.directory, id), { recursive: true });
  }

  start(id: string, ...args: readonly string[]): NodeProcess {
    const env = adminEnvironment(this.#scratch);
    const node = this.#scratch.start({ id, cluster: this.#cluster, env, args: [...this.#args, ...args] });
    node.credentials = this.#secured?.credentials;
    this.#nodes.set(id, node);
    this.started.push(node);
    return node;
  }

  funkctl(id: string, ...words: readonly string[]): Promise<Ended> {
    return funkctlAsAdmin(this.#scratch, this.node(id), ...words);
  }

  node(id: string): NodeProcess {
    return this.#nodes.get(id) as NodeProcess;
  }

  get running(): NodeProcess[] {
    return [...this.#nodes.values()].filter(({ isRunning }) => isRunning);
  }

  async stop(id: string): Promise<void> {
    const node = this.node(id);
    node.signal('SIGTERM');
    assert.deepEqual(await node.ended, { code: 0, signal: null }, node.output.slice(-4_000));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#scratch[Symbol.asyncDispose]();
  }
}

/** Writes new keys through any running node, and remembers those that were acknowledged. */
export class Writer implements AsyncDisposable {
  readonly acknowledged: string[] = [];
  readonly #three: ThreeVoters;
  readonly #clients: Map<NodeProcess, KvClient> = new Map();
  readonly #loop: Promise<void>;
  #attempts = 0;
  #isStopped = false;

  constructor(three: ThreeVoters) {
    this.#three = three;
    this.#loop = this.#run();
  }

  /** Writes a new key and returns whether the write was acknowledged. */
  async write(): Promise<boolean> {
    const { running } = this.#three;
    const key = `w/${this.#attempts++}`;
    try {
      const kv = await this.#connect(running[this.#attempts % running.length] as NodeProcess);
      await kv.put(key, 'x', { timeoutMs: WRITE_MS });
    } catch {
      return false;
    }
    this.acknowledged.push(key);
    return true;
  }

  /** Asserts that the cluster acknowledges a new write and still has every write that it acknowledged earlier. */
  async assertServing(when: string): Promise<void> {
    await until(`a write ${when}`, async () => (await this.write()) || 'not acknowledged', E2E_TIMEOUT_MS);
    const expected = [...this.acknowledged];
    const kv = await this.#connect(this.#three.running[0] as NodeProcess);
    const { kvs } = await kv.range({ prefix: 'w/' }, { timeoutMs: E2E_TIMEOUT_MS });
    const stored = new Set(kvs.map(({ keyText }) => keyText));
    assert.deepEqual(
      expected.filter((key) => !stored.has(key)),
      [],
      `acknowledged writes are missing ${when}`,
    );
  }

  async #connect(node: NodeProcess): Promise<KvClient> {
    const endpoint = await node.endpoint('ep.clusterfunk.management');
    let client = this.#clients.get(node);
    if (client === undefined) {
      client = connectKv(endpoint, node.credentials && { credentials: node.credentials });
      this.#clients.set(node, client);
      void node.ended.then(() => client?.close());
    }
    return client;
  }

  async #run(): Promise<void> {
    while (!this.#isStopped) {
      await this.write();
      await sleep(20);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopped = true;
    await this.#loop;
    await Promise.all([...this.#clients.values()].map((client) => client.close()));
  }
}
