/**
 * Checks whether a process is listening on a port on another machine, by testing whether that machine's kernel refuses
 * traffic to it.
 */
import { createSocket } from 'node:dgram';
import { connect } from 'node:net';
import { isIPv6Address } from '../../base/ip-family.ts';
import type { Endpoint } from '../../model/endpoint.ts';

/**
 * The time to wait for a refusal, which takes one round trip. It exceeds the round-trip time of nearly all networks. A
 * refusal that arrives later is treated as no response.
 */
const REFUSAL_TIMEOUT_MS = 300;

interface PortProbe {
  readonly to: Endpoint;
  /** A ping packet. If a process is listening, it sends its response to this node's own port. */
  readonly bytes: Uint8Array | undefined;
}

/** Resolves with true only if TCP is refused, and with `bytes`, UDP too. `from` is the local address. Never rejects. */
export async function isPortRefused({ to, bytes }: PortProbe, from: string): Promise<boolean> {
  // Probe UDP first, so that a live process never receives an empty TCP connection.
  return (bytes === undefined || (await isDatagramRefused(to, bytes, from))) && (await isConnectionRefused(to, from));
}

/**
 * Probes the UDP port. The socket must be connected, because only connected sockets are notified of a refusal (ICMP
 * port unreachable).
 */
async function isDatagramRefused(to: Endpoint, bytes: Uint8Array, from: string): Promise<boolean> {
  const socket = createSocket({ type: isIPv6Address(to.host) ? 'udp6' : 'udp4' });
  const isRefused = await new Promise<boolean>((resolve) => {
    const timer = setTimeout(resolve, REFUSAL_TIMEOUT_MS, false);
    socket.on('error', (error: NodeJS.ErrnoException) => {
      clearTimeout(timer);
      resolve(error.code === 'ECONNREFUSED');
    });
    socket.once('connect', () => socket.send(bytes));
    socket.bind({ address: from, port: 0, exclusive: true }, () => socket.connect(to.port, to.host));
  });
  socket.close();
  return isRefused;
}

async function isConnectionRefused({ host, port }: Endpoint, localAddress: string): Promise<boolean> {
  const socket = connect({ host, port, localAddress });
  const isRefused = await new Promise<boolean>((resolve) => {
    const timer = setTimeout(resolve, REFUSAL_TIMEOUT_MS, false);
    const end = (response: boolean): void => {
      clearTimeout(timer);
      resolve(response);
    };
    socket.once('connect', () => end(false));
    socket.on('error', (error: NodeJS.ErrnoException) => end(error.code === 'ECONNREFUSED'));
  });
  socket.destroy();
  return isRefused;
}
