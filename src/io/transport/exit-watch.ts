/**
 * Detects the end of a peer's process that has announced its exit (ownership.md O-45). That process has opened a
 * connection on which it sends nothing, and which its kernel closes after the last thread has ended.
 *
 * Only a FIN on that very connection is proof. A reset can come from a firewall, and a proxy can close its own
 * connection at any time, so the addresses and ports must be the same at both ends.
 */
import { connect, type Socket } from 'node:net';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';

/** The interval at which a process is reported as still running. It is well below the shortest lease. */
const REPORT_MS = 100;
/** How long an announcement waits for its connection, and a closed connection for its announcement. */
const MATCH_MS = 2_000;
/** A process that hangs while it exits keeps its shards for as long as one that hangs in a release does by default. */
const WATCH_MS = 30_000;
/** The limit for the watches, and for the closed connections. Beyond it, shards wait for the lease. */
const ENTRIES_MAX = 1_024;

/** Identifies a TCP connection with the same text at both of its ends. */
export function connectionName(from: Endpoint, to: Endpoint): string {
  return [from, to]
    .map(({ host, port }) => formatEndpoint({ host: host.replace(/^::ffff:(?=\d+\.)|%.*$/g, ''), port }))
    .join(' ');
}

/** Resolves after one round trip to the port, by which time a connection that was opened earlier is established. */
export function roundTripTo({ host, port }: Endpoint, timeoutMs: number): Promise<void> {
  const socket = connect({ host, port, signal: AbortSignal.timeout(timeoutMs) }, () => socket.destroy());
  return new Promise((resolve) => {
    socket.on('error', () => undefined).once('close', () => resolve());
  });
}

interface Watch {
  readonly connections: readonly string[];
  readonly report: (hasEnded: boolean) => void;
  readonly timer: NodeJS.Timeout;
}

export class ExitWatch implements Disposable {
  readonly #now: () => number;
  readonly #open: Map<string, Socket> = new Map();
  /** When each connection that carried no data was closed by its peer, oldest first. */
  readonly #closedAt: Map<string, number> = new Map();
  readonly #watches: Set<Watch> = new Set();

  constructor(now: () => number) {
    this.#now = now;
  }

  /** Call this for each accepted connection, before anything has been read from it. */
  add(socket: Socket): void {
    const name = nameOf(socket);
    this.#closedAt.delete(name);
    this.#open.set(name, socket);
    socket.once('end', () => socket.bytesRead === 0 && this.#onClosed(name));
    socket.once('close', () => this.#open.get(name) === socket && this.#open.delete(name));
  }

  isWatched(socket: Socket): boolean {
    const name = nameOf(socket);
    return [...this.#watches].some(({ connections }) => connections.includes(name));
  }

  /**
   * If one of the `connections` leads to this node, `report` is called repeatedly with false while it is open, and once
   * with true when the process has ended.
   */
  watch(connections: readonly string[], report: (hasEnded: boolean) => void): void {
    const startedAt = this.#now();
    if (connections.some((name) => startedAt - (this.#closedAt.get(name) ?? Number.NEGATIVE_INFINITY) < MATCH_MS))
      return report(true);
    if (this.#watches.size >= ENTRIES_MAX) return;
    const check = (): void => {
      const socket = connections.map((name) => this.#open.get(name)).find((one) => one?.bytesRead === 0);
      if (socket !== undefined) report(false);
      if (this.#now() - startedAt < (socket === undefined ? MATCH_MS : WATCH_MS)) return;
      this.#end(watch);
      socket?.destroy();
    };
    const watch: Watch = { connections, report, timer: setInterval(check, REPORT_MS).unref() };
    this.#watches.add(watch);
  }

  [Symbol.dispose](): void {
    for (const watch of this.#watches) this.#end(watch);
  }

  #onClosed(name: string): void {
    if (this.#closedAt.size >= ENTRIES_MAX) this.#closedAt.delete(this.#closedAt.keys().next().value as string);
    this.#closedAt.set(name, this.#now());
    for (const watch of this.#watches) {
      if (!watch.connections.includes(name)) continue;
      this.#end(watch);
      watch.report(true);
    }
  }

  #end(watch: Watch): void {
    clearInterval(watch.timer);
    this.#watches.delete(watch);
  }
}

function nameOf({ remoteAddress = '', remotePort = 0, localAddress = '', localPort = 0 }: Socket): string {
  return connectionName({ host: remoteAddress, port: remotePort }, { host: localAddress, port: localPort });
}
