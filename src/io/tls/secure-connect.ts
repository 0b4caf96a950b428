/**
 * Connects to cluster nodes, using TLS if this node has an identity. The peer must present a node certificate from this
 * cluster. Nodes do not check its address, because it can change. A client with the operator's CA does.
 */
import { connect, type Socket } from 'node:net';
import { connect as connectSecured, type ConnectionOptions, createSecureContext, type SecureContext } from 'node:tls';
import type { Endpoint } from '../../model/endpoint.ts';
import { removedText } from '../../model/cluster/removal.ts';
import { type ClientMaterial, clusterTls, notNodeError } from './secure-options.ts';
import type { TlsIdentity } from './tls-identity.ts';
import { isValidForHost } from './node-certificates.ts';

type LocalIdentity = Pick<TlsIdentity, 'plain'> &
  Partial<Pick<TlsIdentity, 'identify'>> & { readonly material: ClientMaterial };

export class SecureConnect {
  readonly #identity: LocalIdentity | undefined;
  readonly #clientHost: string | undefined;
  #cachedContext: { readonly of: ClientMaterial; readonly context: SecureContext } | undefined;

  /** `clientHost` is the host of an etcd port, which may present a certificate for that host instead of a node's. */
  constructor(identity: LocalIdentity | undefined, clientHost?: string) {
    this.#clientHost = clientHost;
    this.#identity = identity;
  }

  /** Whether new connections use TLS. */
  get isSecured(): boolean {
    return this.#identity !== undefined && this.#identity.plain !== 'sent';
  }

  /**
   * A value that changes whenever the settings for new connections change. An existing gRPC client keeps the settings
   * that it was created with.
   */
  get version(): unknown {
    return this.isSecured ? this.#identity?.material : undefined;
  }

  /**
   * Returns the options for `node:tls` and `node:http2`, or undefined if connections should not use TLS. Only a node can
   * omit the host that it connects to.
   */
  options(host: string = ''): ConnectionOptions | undefined {
    const material = this.isSecured ? this.#identity?.material : undefined;
    if (material === undefined) return undefined;
    const { servername, checkServerIdentity, ...context } = clusterTls(material);
    if (this.#cachedContext?.of !== material)
      this.#cachedContext = { of: material, context: createSecureContext(context) };
    const clientHost = material.domain === undefined ? this.#clientHost : undefined;
    return {
      secureContext: this.#cachedContext.context,
      servername,
      checkServerIdentity: (_fixedName, certificate) => {
        if (clientHost !== undefined && isValidForHost(certificate.raw, clientHost)) return undefined;
        // A client that is not a node does not know the members or the removed nodes.
        const owner = this.#identity?.identify?.(certificate);
        if (owner === undefined) return checkServerIdentity?.(host, certificate);
        if (owner.removed !== undefined) return new Error(removedText(owner.removed));
        return owner.identity?.kind === 'node' ? undefined : notNodeError();
      },
    };
  }

  /**
   * Connects to an address. Writes are buffered until the peer has been authenticated. `protocol` is the ALPN protocol,
   * such as `h2` for HTTP/2.
   */
  socket({ host, port }: Endpoint, protocol: string): Socket {
    const secured = this.options(host);
    if (secured === undefined) return connect({ host, port, noDelay: true });
    const socket = connectSecured({ ...secured, host, port, ALPNProtocols: [protocol] }).setNoDelay();
    socket.cork();
    return socket.once('secureConnect', () => socket.uncork());
  }
}
