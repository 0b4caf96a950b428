/** Makes the requests of an HTTP/1.1 server share the time budget for clients. */
import type { Socket } from 'node:net';
import { JobQueues } from './job-queues.ts';
import { markProbing } from './read-throttle.ts';
import { noteInput } from './time-budget.ts';

export class PacedRequests {
  readonly #requests: JobQueues = new JobQueues();
  readonly #probes: JobQueues = new JobQueues();

  /** Calls `start` in the connection's turn. A health probe waits only for other probes. */
  run(socket: Socket, isProbe: boolean, start: () => void): void {
    markProbing(socket, isProbe);
    noteInput();
    (isProbe ? this.#probes : this.#requests).run(socket, () => {
      if (!socket.destroyed) start();
    });
  }
}
