/**
 * Checks whether a server is listening at an address. This is needed because `fetch` has a fixed connection timeout of
 * ten seconds.
 */
import { connect } from 'node:net';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';

/**
 * The connection timeout. A live host responds within milliseconds, and a dead host's shards are reassigned within a
 * second or two.
 */
const CONNECT_TIMEOUT_MS = 1_000;
/**
 * How long to skip the check after a response from the address. `fetch` keeps the connection open for four seconds
 * after a response, so it does not need to reconnect during that time.
 */
const SKIP_CHECK_MS = 3_000;
const ADDRESSES_MAX = 10_000;

export class ListeningCheck {
  /** The time of the last response from each address. */
  readonly #answeredAt: Map<string, number> = new Map();
  readonly #pendingChecks: Map<string, Promise<boolean>> = new Map();

  /** Resolves with true if a server is listening, and never rejects. Concurrent calls share one check. */
  isListening(endpoint: Endpoint): Promise<boolean> {
    const address = formatEndpoint(endpoint);
    if (performance.now() - (this.#answeredAt.get(address) ?? Number.NEGATIVE_INFINITY) < SKIP_CHECK_MS)
      return Promise.resolve(true);
    const asked =
      this.#pendingChecks.get(address) ?? canConnect(endpoint).finally(() => this.#pendingChecks.delete(address));
    this.#pendingChecks.set(address, asked);
    return asked;
  }

  onAnswer(address: string): void {
    if (this.#answeredAt.size >= ADDRESSES_MAX) this.#answeredAt.clear();
    this.#answeredAt.set(address, performance.now());
  }
}

function canConnect({ host, port }: Endpoint): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host, port });
    const end = (isConnected: boolean): void => {
      clearTimeout(limit);
      socket.destroy();
      resolve(isConnected);
    };
    const limit = setTimeout(() => end(false), CONNECT_TIMEOUT_MS);
    socket.once('connect', () => end(true));
    socket.once('error', () => end(false));
  });
}
