/** A management client's connection. The channel is replaced when the credentials are renewed or a call times out. */
import { type ChannelOptions, type Client, connectivityState } from '@grpc/grpc-js';
import { closeWhenIdle, isSettingUp } from '../io/channels/channel.ts';
import { HomeCluster } from '../io/channels/home-cluster.ts';
import { grpcClient } from '../io/tls/grpc-client.ts';
import { type Endpoint, formatEndpoint, grpcTarget } from '../model/endpoint.ts';
import { loadProtos, type Protos } from '../api/management/protos.ts';
import { TimedOutError } from './client-errors.ts';
import type { ClusterCredentials } from './client-options.ts';
import { credentialProblem } from './credential-problem.ts';
import { CurrentCredentials } from './current-credentials.ts';
import { identifyNode } from './node-identity.ts';

/** These calls show why a node has not joined its cluster, or help it to join. */
const DIAGNOSTICS: readonly string[] = [
  ...['GetStatus', 'ListMembers', 'ListEndpoints', 'Watch', 'Join', 'ManageKeys'].map(
    (method) => `/funk.v1.Node/${method}`,
  ),
  ...['Reload', 'ReadEvents'].map((method) => `/funk.v1.Operations/${method}`),
  '/funk.v1.Security/WhoAmI',
];

export class ClientConnection {
  readonly timeoutMs: number;
  readonly #at: Endpoint;
  readonly #credentials: CurrentCredentials;
  readonly #options: ChannelOptions;
  readonly #home: HomeCluster;
  readonly #ownsHome: boolean;
  #cachedClient: { readonly client: Client; readonly version: unknown } | undefined;
  /** The replaced clients that still have calls. */
  #retired: readonly Client[] = [];
  #isClosed = false;

  /** A client that opens one connection after another passes its `home`. It closes that, and renews its credential. */
  constructor(
    at: Endpoint,
    {
      credentials,
      timeoutMs,
      ...options
    }: ChannelOptions & {
      readonly credentials: ClusterCredentials | undefined;
      readonly timeoutMs: number;
    },
    home?: HomeCluster,
  ) {
    this.#at = at;
    this.#credentials = new CurrentCredentials(credentials, home === undefined ? { nodes: () => [at] } : undefined);
    this.timeoutMs = timeoutMs;
    this.#options = options;
    const identify = identifyNode(() => this.credentials);
    this.#home = home ?? new HomeCluster({ endpoints: () => [at], identify, diagnostics: DIAGNOSTICS });
    this.#ownsHome = home === undefined;
  }

  get address(): string {
    return formatEndpoint(this.#at);
  }

  get credentials(): ClusterCredentials | undefined {
    return this.#credentials.value;
  }

  get protos(): Protos {
    return loadProtos();
  }

  /** The current gRPC client. Fetch it again for each call, because it may be replaced. */
  get client(): Client {
    const { connect } = this.#credentials;
    const { version } = connect;
    const held = this.#cachedClient;
    if (held !== undefined && (held.version === version || this.#isClosed)) return held.client;
    const client = grpcClient(connect, grpcTarget(this.#at), this.#options, this.#home);
    if (this.#isClosed) client.close();
    this.#cachedClient = { client, version };
    if (held !== undefined) this.#retire(held.client);
    return client;
  }

  /** Must be called when a stream receives a message. */
  onMessage(): void {
    if (this.#ownsHome) this.#credentials.onUse();
  }

  /** Makes a call. If it fails because of the credentials, throws an error that explains the cause. */
  async withCredentialDiagnosis<Response>(call: (client: Client) => Promise<Response>): Promise<Response> {
    // The credentials may be replaced during the call, and the new ones would not explain its failure.
    const { credentials, client } = this;
    try {
      const response = await call(client);
      this.#credentials.onUse();
      return response;
    } catch (error) {
      if (error instanceof TimedOutError) this.#disconnect(client);
      const isTlsError = error instanceof Error && /certificate|issuer/i.test(error.message);
      throw (isTlsError ? await credentialProblem(this.#at, credentials, error.message) : undefined) ?? error;
    }
  }

  /** The node may have vanished, and a new connection may reach another node behind the same name or load balancer. */
  #disconnect(client: Client): void {
    if (this.#isClosed || client !== this.#cachedClient?.client) return;
    // A channel that is connecting already follows the name.
    if (client.getChannel().getConnectivityState(false) !== connectivityState.READY) return;
    // The call has spent its time waiting for this connection, and the next call would do the same.
    if (isSettingUp(client)) return;
    this.#cachedClient = undefined;
    this.#retire(client);
  }

  #retire(client: Client): void {
    closeWhenIdle(client);
    this.#retired = [...this.#retired, client].filter(
      (one) => one.getChannel().getConnectivityState(false) !== connectivityState.SHUTDOWN,
    );
  }

  close(): void {
    this.#isClosed = true;
    this.#credentials.close();
    if (this.#ownsHome) this.#home.close();
    this.#cachedClient?.client.close();
    for (const client of this.#retired) client.close();
  }
}
