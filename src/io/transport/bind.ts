/**
 * Binds a node's ports. If an explicitly configured port is in use, that is an error. If a default port is in use, any
 * free port is used instead. Free ports are found by binding them, not by probing.
 */
import type { Endpoint } from '../../model/endpoint.ts';
import { EndpointUnusableError } from './bind-error.ts';
import { TcpStreams, type StreamEvents, type StreamOptions } from './tcp-streams.ts';
import { UdpSocket } from './udp-socket.ts';
import { isPortUnavailable } from '../platform/ports.ts';

/** The maximum number of attempts to find a port that is free for both UDP and TCP. */
const PAIR_ATTEMPTS_MAX = 20;
const NO_NETWORK = 'the Node.js permission model forbids network access: pass --allow-net';

export interface WantedEndpoint {
  readonly bind: Endpoint;
  readonly isPortSet: boolean;
}

/**
 * Throws {@link EndpointUnusableError} if the permission model forbids listening. Node.js throws its own refusal from a
 * callback of `listen`, where nothing can catch it.
 */
export function checkMayListen(name: string, at: Endpoint): void {
  if (process.permission?.has('net') !== false) return;
  // An audit reports the same permissions, but does not enforce them.
  const flags = [...process.execArgv, ...(process.env['NODE_OPTIONS']?.split(' ') ?? [])];
  if (flags.includes('--permission') || !flags.includes('--permission-audit'))
    throw new EndpointUnusableError(name, at, new Error(NO_NETWORK));
}

/** Calls `open` to bind the requested port. If that is a default port and it is in use, binds any free port instead. */
export async function bindAny<T>(name: string, wanted: WantedEndpoint, open: (at: Endpoint) => Promise<T>): Promise<T> {
  checkMayListen(name, wanted.bind);
  try {
    return await open(wanted.bind);
  } catch (error) {
    if (wanted.isPortSet || !isPortUnavailable(error)) throw new EndpointUnusableError(name, wanted.bind, error);
  }
  const anywhere = { ...wanted.bind, port: 0 };
  try {
    return await open(anywhere);
  } catch (error) {
    throw new EndpointUnusableError(name, anywhere, error);
  }
}

export interface GossipSockets {
  readonly tcp: TcpStreams;
  readonly udp: UdpSocket;
}

/** Binds the gossip sockets, which use the same port for UDP and TCP. */
export async function bindGossip(
  wanted: WantedEndpoint,
  events: StreamEvents,
  onDatagram: (bytes: Uint8Array, from: Endpoint) => void,
  options?: StreamOptions,
): Promise<GossipSockets> {
  const openPair = async (at: Endpoint): Promise<GossipSockets> => {
    const tcp = await TcpStreams.listen(at, events, options);
    try {
      return { tcp, udp: await UdpSocket.bind(tcp.local, onDatagram) };
    } catch (error) {
      await tcp[Symbol.asyncDispose]();
      throw error;
    }
  };
  return await bindAny('serf-endpoint', wanted, (at) => pairAt(at, openPair));
}

/**
 * Rebinds both sockets to another address, again on the same port. Rejects with {@link EndpointUnusableError}. A retry
 * continues where the failed attempt stopped.
 */
export async function moveGossip({ tcp, udp }: GossipSockets, wanted: WantedEndpoint): Promise<void> {
  await bindAny('serf-endpoint', wanted, (at) =>
    pairAt(at, async (tried) => {
      await tcp.moveTo(tried);
      await udp.moveTo(tcp.local);
    }),
  );
}

/** Retries with another port if the one that the kernel chose for TCP is in use for UDP. */
async function pairAt<T>(at: Endpoint, open: (at: Endpoint) => Promise<T>): Promise<T> {
  for (let tries = 1; ; tries++) {
    try {
      return await open(at);
    } catch (error) {
      if (at.port !== 0 || tries >= PAIR_ATTEMPTS_MAX || !isPortUnavailable(error)) throw error;
    }
  }
}
