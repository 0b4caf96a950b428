/** Reports a node that has stopped itself, so that its process does not continue as if nothing had happened. */
// Unlike the global function, this one is not replaced by a test's fake timers.
import { setTimeout } from 'node:timers';
import { FunkError } from '../../base/errors.ts';

/** The time for a listener of the `stopped` event, or for code whose calls now fail, to clean up and exit. */
const EXIT_WITHIN_MS = 5_000;

/** The node has stopped itself, for example after a disk failure. Restart the process, or create a new node. */
export class NodeFailedError extends FunkError {
  readonly code = 'FUNK_NODE_FAILED';
  /** The code with which the `funknode` program would have exited. */
  readonly exitCode: number;

  constructor(reason: string, exitCode: number) {
    super(`the node has stopped: ${reason}`);
    this.exitCode = exitCode;
  }
}

/** The default for `onFailure`. An exit code alone is not enough, because a server would keep the process running. */
export function failProcess(error: NodeFailedError): void {
  process.exitCode ||= error.exitCode;
  setTimeout(() => {
    throw error;
  }, EXIT_WITHIN_MS).unref();
}
