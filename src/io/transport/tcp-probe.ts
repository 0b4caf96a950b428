/** Tests whether a TCP port accepts connections, without sending any data. */
import { connect, type Socket } from 'node:net';
import type { Endpoint } from '../../model/endpoint.ts';

export type PortState = 'open' | 'refused' | 'silent';

/** The attempts overlap, so that neither packet loss nor a long round trip makes an open port appear closed. */
const ATTEMPTS = 6;
const ATTEMPT_INTERVAL_MS = 500;

/** Resolves as soon as a connection succeeds, and otherwise after about 3 s. It never rejects. */
export function probeTcp({ host, port }: Endpoint, signal: AbortSignal): Promise<PortState> {
  return new Promise((resolve) => {
    const sockets: Socket[] = [];
    let state: PortState = 'silent';
    const finish = (): void => {
      clearInterval(timer);
      signal.removeEventListener('abort', finish);
      for (const socket of sockets) socket.destroy();
      resolve(state);
    };
    const attempt = (): void => {
      if (sockets.length === ATTEMPTS || signal.aborted) return finish();
      const socket = connect({ host, port }, () => {
        state = 'open';
        finish();
      });
      socket.on('error', ({ code }: NodeJS.ErrnoException) => {
        if (code === 'ECONNREFUSED') state = 'refused';
      });
      sockets.push(socket);
    };
    const timer = setInterval(attempt, ATTEMPT_INTERVAL_MS);
    signal.addEventListener('abort', finish);
    attempt();
  });
}
