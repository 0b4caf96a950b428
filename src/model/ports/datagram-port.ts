import type { Endpoint } from '../endpoint.ts';

/**
 * A datagram socket. Datagrams may be lost, duplicated or reordered. `send` never throws, even if the peer is
 * unreachable.
 */
export interface DatagramPort extends AsyncDisposable {
  readonly local: Endpoint;
  send(to: Endpoint, bytes: Uint8Array): void;
}
