/**
 * Queries the consoles of other members, using this node's certificate in a secured cluster. This is much cheaper for
 * both sides than a call to the management port.
 */
import { Agent, get, type IncomingMessage } from 'node:http';
import { SecureConnect } from '../../io/tls/secure-connect.ts';
import { SERVER_NAME } from '../../io/tls/secure-options.ts';
import type { TlsIdentity } from '../../io/tls/tls-identity.ts';
import { type Endpoint, parseEndpoint } from '../../model/endpoint.ts';
import type { Member } from '../../model/gossip/member.ts';
import { ownHttpAddress } from '../../model/gossip/tags.ts';

const RESPONSE_TIMEOUT_MS = 1_500;
/** The idle timeout for connections. It is shorter than the server's, so this side closes the connection first. */
const IDLE_MS = 25_000;
const RESPONSE_LENGTH_MAX = 1024 * 1024;

/** The kinds of data that must be fetched from the node that they describe. */
export type OwnPart = 'vitals' | 'routing';

export class OtherConsoles {
  readonly #agent: Agent = new Agent({ keepAlive: true, maxSockets: 2, timeout: IDLE_MS });

  constructor(identity: TlsIdentity | undefined) {
    const secure = new SecureConnect(identity);
    Object.assign(this.#agent, { createConnection: (to: Endpoint) => secure.socket(to, 'http/1.1') });
  }

  /**
   * Reads data from a member's console. Resolves with undefined if the member does not respond or runs a version
   * without a console.
   */
  async read({ name, tags }: Member, part: OwnPart): Promise<unknown> {
    const endpoint = parseEndpoint(ownHttpAddress(tags) ?? '');
    if (endpoint === undefined) return undefined;
    // The request includes the name because a different node may be listening at this address, for example if it is a
    // loopback address.
    const path = `/console/own?part=${part}&name=${encodeURIComponent(name)}`;
    let timer: NodeJS.Timeout | undefined;
    try {
      const text = await new Promise<string>((resolve, reject) => {
        const request = get({ ...endpoint, path, agent: this.#agent, headers: { host: SERVER_NAME } });
        request.on('response', (response) => resolve(readBody(response))).on('error', reject);
        timer = setTimeout(() => request.destroy(new Error('no response in time')), RESPONSE_TIMEOUT_MS);
      });
      return JSON.parse(text);
    } catch {
      return undefined; // The page shows the same result for every kind of failure.
    } finally {
      clearTimeout(timer);
    }
  }

  close(): void {
    this.#agent.destroy();
  }
}

function readBody(response: IncomingMessage): Promise<string> {
  return new Promise((resolve, reject) => {
    let text = '';
    response.setEncoding('utf8').on('error', reject);
    response.on('data', (part: string) => {
      text += part;
      if (text.length > RESPONSE_LENGTH_MAX) response.destroy(new Error('the response is too large'));
    });
    response.on('end', () => (response.statusCode === 200 ? resolve(text) : reject(new Error(text))));
  });
}
