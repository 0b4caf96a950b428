/**
 * A minimal application store that remembers the highest fencing token of each shard and rejects lower ones (see
 * docs/internals/ownership.md). Reads also carry a token, so a new owner's first read fences off the previous owner.
 */
import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Session } from './counters.ts';

interface StoreRequest extends Partial<Session> {
  readonly shard: number;
  readonly token: number;
}

const REQUEST_BYTES_MAX = 10_000;

export class Store {
  readonly sessions: Map<string, Session> = new Map();
  /** The number of reads and writes that were rejected because of a stale token. */
  refused = 0;
  readonly #tokens: Map<number, number> = new Map();
  readonly #server: Server = createServer((request, response) => {
    this.#serve(request).then(
      ({ status, body }) => response.writeHead(status).end(JSON.stringify(body)),
      (error: unknown) => response.writeHead(400).end(String(error)),
    );
  });

  /** Starts the server and resolves with its URL. */
  async listen(host: string): Promise<string> {
    this.#server.listen(0, host);
    await once(this.#server, 'listening');
    return `http://${host}:${(this.#server.address() as AddressInfo).port}`;
  }

  close(): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }

  async #serve(request: IncomingMessage): Promise<{ readonly status: number; readonly body: unknown }> {
    const session = decodeURIComponent((request.url ?? '/').slice(1));
    let text = '';
    for await (const chunk of request) {
      text += String(chunk);
      if (text.length > REQUEST_BYTES_MAX) throw new Error(`the request is longer than ${REQUEST_BYTES_MAX} bytes`);
    }
    const { shard, token, value, step } = JSON.parse(text) as StoreRequest;
    const newest = this.#tokens.get(shard) ?? 0;
    if (token < newest) {
      this.refused += 1;
      return { status: 409, body: { error: `token ${token} for shard ${shard} is older than ${newest}` } };
    }
    this.#tokens.set(shard, token);
    if (value !== undefined && step !== undefined) this.sessions.set(session, { value, step });
    return { status: 200, body: this.sessions.get(session) ?? { value: 0, step: 0 } };
  }
}
