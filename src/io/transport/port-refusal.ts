/** Asks the kernel of another machine whether a process holds a port there, for both UDP and TCP. */
import { createSocket } from 'node:dgram';
import { connect } from 'node:net';
import { isIPv6Address } from '../../base/ip-family.ts';
import type { Endpoint } from '../../model/endpoint.ts';

/** A refusal takes one round trip. Longer than those of nearly all networks; what comes later counts as silence. */
const ANSWER_MS = 300;

interface Question {
  readonly to: Endpoint;
  /** A ping, which a process that is there answers to our own port. */
  readonly bytes: Uint8Array;
}

/** True only if both are refused. `from` is the local address. Never rejects. */
export async function isPortRefused({ to, bytes }: Question, from: string): Promise<boolean> {
  // One after the other: a process that lives gets no connection without a message.
  return (await isDatagramRefused(to, bytes, from)) && (await isConnectionRefused(to, from));
}

/** Only a connected socket is told of a refusal (ICMP port unreachable). */
async function isDatagramRefused(to: Endpoint, bytes: Uint8Array, from: string): Promise<boolean> {
  const socket = createSocket({ type: isIPv6Address(to.host) ? 'udp6' : 'udp4' });
  const isRefused = await new Promise<boolean>((resolve) => {
    const timer = setTimeout(resolve, ANSWER_MS, false);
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
    const timer = setTimeout(resolve, ANSWER_MS, false);
    const end = (answer: boolean): void => {
      clearTimeout(timer);
      resolve(answer);
    };
    socket.once('connect', () => end(false));
    socket.on('error', (error: NodeJS.ErrnoException) => end(error.code === 'ECONNREFUSED'));
  });
  socket.destroy();
  return isRefused;
}
