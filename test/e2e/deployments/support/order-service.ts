/** Runs `examples/orders` as three processes behind haproxy, with a back office that records what they do. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { cpSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join, resolve } from 'node:path';
import { json } from 'node:stream/consumers';
import { programPath } from '../../../peers/peer.ts';
import { freePort } from '../../../support/ports.ts';
import { SpawnedProcess } from '../../../support/spawned-process.ts';
import { until } from '../../../support/until.ts';
import { ROOT } from '../../../tools/source-tree.ts';
import { HOSTS, PACKAGE, ShopProcesses } from '../../support/shop-processes.ts';

/** haproxy checks each process once a second, which also limits a check's TLS handshake. The rest is a margin. */
const DRAIN_MS = 2_500;
/** A stop takes the drain, at most 10 s for jobs, and the handover. */
const EXIT_MS = 40_000;
export const REPORT_PERIOD_MS = 5_000;

type Operation = 'connect' | 'receipt' | 'report' | 'stock';

export interface BackOfficeCall {
  readonly body: Readonly<Record<string, unknown>>;
  readonly receivedAt: number;
  /** Whether the caller waited for the response. */
  hasResponded: boolean;
}

export class OrderService extends ShopProcesses {
  readonly calls: Record<Operation, BackOfficeCall[]> = { connect: [], receipt: [], report: [], stock: [] };
  /** The back office responds when these resolve, and responds with an error if they reject. */
  readonly handlers: Partial<Record<Operation, () => Promise<unknown>>> = {};
  readonly #backOffice: Server = createServer((request, response) => void this.#answer(request, response));
  readonly #ports: Map<string, number> = new Map();
  #url = '';

  /** Starts the back office, the three processes and haproxy. */
  async form(): Promise<void> {
    this.#install();
    // The processes must close their idle connections first, or a call could fail on one that is being closed.
    this.#backOffice.keepAliveTimeout = 60_000;
    await once(this.#backOffice.listen(0, '127.0.0.1'), 'listening');
    for (const id of HOSTS) this.#ports.set(id, await freePort());
    for (const id of HOSTS) {
      await this.launch(id);
      await this.process(id).waitUntil('listening', () => /^listening/m.exec(this.process(id).out) ?? undefined);
    }
    await this.#startProxy();
    await this.settled();
    await until('three voters are working', async () => {
      const status = JSON.parse(await this.ctl('status --json').catch(() => '{}'));
      return (status.voterCount === 3 && status.votersDown === 0) || JSON.stringify(status);
    });
  }

  async launch(id: string): Promise<void> {
    const options = await this.optionsOf(id, { minVoters: 3 });
    const env = {
      ...this.env('root'),
      PORT: String(this.#ports.get(id)),
      DRAIN_MS: String(DRAIN_MS),
      REPORT_SCHEDULE: `*/${REPORT_PERIOD_MS / 1_000} * * * * *`,
      NODE_SETTINGS: JSON.stringify(options),
      BACK_OFFICE_URL: `http://127.0.0.1:${(this.#backOffice.address() as AddressInfo).port}`,
    };
    this.processes.push(new SpawnedProcess(process.execPath, [join(this.directory, 'app/main.js')], { name: id, env }));
  }

  /** Sends SIGTERM, and waits until the process has exited on its own. */
  override async stop(id: string): Promise<void> {
    this.process(id).signal('SIGTERM');
    assert.equal(await this.process(id).exitCode(EXIT_MS), 0, this.process(id).err);
  }

  /** Waits for what a deployment script would: haproxy uses all processes, and they have their shards. */
  async settled(): Promise<void> {
    await until('haproxy uses three servers', async () => {
      for (const id of HOSTS) assert.ok(this.process(id).isRunning, this.process(id).output);
      const table = await fetch(`${this.#url}/haproxy;csv`).then((response) => response.text(), String);
      return table.match(/^orders,n\d,.*,UP,/gm)?.length === HOSTS.length || table;
    });
    for (const one of HOSTS.map((id) => this.process(id)))
      await one.waitUntil('Operational', () => /^listening.*state Operational/ms.exec(one.out) ?? undefined);
  }

  /** Sends a request through haproxy. Rejects unless it succeeds at the first attempt. */
  async post(path: string, body: object = {}): Promise<unknown> {
    const response = await fetch(`${this.#url}${path}`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(body),
      signal: AbortSignal.timeout(60_000),
    });
    const text = await response.text();
    if (!response.ok) throw new Error(`${path}: ${response.status} ${text}`);
    return JSON.parse(text);
  }

  override async [Symbol.asyncDispose](): Promise<void> {
    await super[Symbol.asyncDispose]();
    this.#backOffice.close().closeAllConnections();
  }

  /** Copies the example into a project whose `funknode` is the package under test. */
  #install(): void {
    cpSync(join(ROOT, 'dist/examples/orders'), join(this.directory, 'app'), { recursive: true });
    writeFileSync(join(this.directory, 'package.json'), '{ "type": "module" }');
    mkdirSync(join(this.directory, 'node_modules'));
    symlinkSync(resolve(PACKAGE), join(this.directory, 'node_modules/funknode'));
    symlinkSync(join(ROOT, 'node_modules/fastify'), join(this.directory, 'node_modules/fastify'));
  }

  /**
   * haproxy does not retry, so that it cannot hide a failure. It closes its idle connections before Node.js does, which
   * could otherwise close one just as a request is sent.
   */
  async #startProxy(): Promise<void> {
    const address = `127.0.0.1:${await freePort()}`;
    const tls = this.isSecured ? 'ssl verify none' : '';
    const servers = [...this.#ports].map(([id, port]) => `server ${id} 127.0.0.1:${port}`);
    const file = join(this.directory, 'haproxy.cfg');
    writeFileSync(
      file,
      `global
        maxconn 400
        nbthread 1
      listen orders
        bind ${address}
        mode http
        balance roundrobin
        retries 0
        timeout connect 5s
        timeout check 10s
        timeout client 60s
        timeout server 60s
        option forwardfor
        option httpchk GET /health
        stats uri /haproxy
        default-server check inter 1s downinter 500ms fall 1 rise 1 pool-purge-delay 500ms ${tls}
        ${servers.join('\n')}\n`,
    );
    this.processes.push(new SpawnedProcess(programPath('haproxy') ?? 'haproxy', ['-db', '-f', file]));
    this.#url = `http://${address}`;
  }

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const operation = request.url?.slice(1) as Operation;
    try {
      const body = (await json(request)) as BackOfficeCall['body'];
      const call = { body, receivedAt: Date.now(), hasResponded: false };
      this.calls[operation].push(call);
      await this.handlers[operation]?.();
      call.hasResponded = !request.socket.destroyed;
      response.end();
    } catch (error) {
      response.writeHead(500).end(String(error));
    }
  }
}
