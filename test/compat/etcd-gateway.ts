/** A client for etcd's JSON gateway that works with every version, with or without TLS. */
import { type IncomingMessage, request as httpRequest } from 'node:http';
import { request as httpsRequest } from 'node:https';
import { text } from 'node:stream/consumers';
import type { Credential } from '../../src/client.ts';

export interface GatewayOptions {
  /** Enables TLS. Unless `token` is set, the certificate identifies the caller. */
  readonly credential?: Credential | undefined;
  /** A token returned by `auth/authenticate`. */
  readonly token?: string | undefined;
}

export interface GatewayResponse {
  readonly status: number | undefined;
  readonly text: string;
}

const TIMEOUT_MS = 60_000;

export class EtcdGateway {
  readonly #port: number;
  readonly #options: GatewayOptions;

  constructor(port: number, options: GatewayOptions = {}) {
    this.#port = port;
    this.#options = options;
  }

  /** `path` is relative to `/v3/`, for example `kv/put`. */
  async post(path: string, body: object): Promise<GatewayResponse> {
    const { credential, token } = this.#options;
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const request = credential === undefined ? httpRequest : httpsRequest;
      const options = {
        host: '127.0.0.1',
        port: this.#port,
        path: `/v3/${path}`,
        method: 'POST',
        agent: false,
        signal: AbortSignal.timeout(TIMEOUT_MS),
        headers: token === undefined ? {} : { authorization: token },
        ...(credential && { ca: [...credential.authorities] }),
        ...(credential && token === undefined && { cert: credential.certificate, key: credential.key }),
      };
      const fail = (cause: Error): void => reject(new Error(`${path} failed: ${cause.message}`, { cause }));
      request(options, resolve).on('error', fail).end(JSON.stringify(body));
    });
    return { status: response.statusCode, text: await text(response) };
  }

  /** Like `post`, but throws unless the request succeeds. */
  async call<T = Record<string, unknown>>(path: string, body: object = {}): Promise<T> {
    const { status, text } = await this.post(path, body);
    if (status !== 200) throw new Error(`${path} failed with ${status}: ${text}`);
    return JSON.parse(text) as T;
  }

  /** Returns the revision of the write. */
  async put(key: string, value: string, lease?: string): Promise<number> {
    const body = { key: btoa(key), value: btoa(value), lease };
    return Number(
      (await this.call<{ readonly header: { readonly revision: string } }>('kv/put', body)).header.revision,
    );
  }

  async logIn(name: string, password: string): Promise<EtcdGateway> {
    const { token } = await this.call<{ readonly token: string }>('auth/authenticate', { name, password });
    return new EtcdGateway(this.#port, { ...this.#options, token });
  }
}
