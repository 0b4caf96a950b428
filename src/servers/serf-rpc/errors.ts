/** Errors of the Serf agent RPC, with the texts that Serf's clients expect. serf-wire.md 20.4. */
import { FunkError } from '../../base/errors.ts';
import type { ReportFailure } from '../../model/contained-failures.ts';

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
  alreadyAnswered: 'failed to respond to key query: response already sent',
  internalQuery: "Queries cannot contain the '_serf_' prefix",
} as const;

/** The error text for a response. Anything but a refusal of the node is a bug, which is reported and not shown to the client. */
export function errorText(error: unknown, { reportFailure }: { readonly reportFailure: ReportFailure }): string {
  if (error instanceof FunkError) return error.message;
  reportFailure(error, 'a Serf RPC request');
  return 'internal error; see the log of this node';
}
