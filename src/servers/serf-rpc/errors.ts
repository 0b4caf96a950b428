/** The errors of the Serf agent RPC protocol, with the messages that Serf's clients expect. See serf-wire.md 20.4. */
import { FunkError } from '../../base/errors.ts';
import type { ReportFailure } from '../../model/node/contained-failures.ts';

export const RPC_ERRORS = {
  unsupportedCommand: 'Unsupported command',
  unsupportedVersion: 'Unsupported IPC version',
  duplicateHandshake: 'Handshake already performed',
  handshakeRequired: 'Handshake required',
  monitorExists: 'Monitor already exists',
  invalidFilter: 'Invalid event filter',
  streamExists: 'Stream with given sequence exists',
  invalidQueryId: 'No pending queries matching ID',
  authRequired: 'Authentication required',
  invalidAuthToken: 'Invalid authentication token',
  alreadyResponded: 'failed to respond to key query: response already sent',
  internalQuery: "Queries cannot contain the '_serf_' prefix",
} as const;

/**
 * Returns the error message for a response. Any error other than a `FunkError` is a bug, which is reported but not
 * shown to the client.
 */
export function responseError(error: unknown, { reportFailure }: { readonly reportFailure: ReportFailure }): string {
  if (error instanceof FunkError) return error.message;
  reportFailure(error, 'a Serf RPC request');
  return "internal error; see this node's log";
}
