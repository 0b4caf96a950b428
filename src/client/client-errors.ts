/** Errors thrown by the management client. Each has a stable `code`. */
import { FunkError } from '../base/errors.ts';

export { TimedOutError } from '../api/handle-errors.ts';

/** The connection could not be established, or was lost. A call that changes state may still have taken effect. */
export class UnreachableError extends FunkError {
  readonly code = 'FUNK_UNREACHABLE';
}

export const UNSET_SECRET = 'if the cluster is unsecured, unset FUNKNODE_SECRET';

/** The server accepted the connection, and closed it without sending anything. */
export class TurnedAwayError extends UnreachableError {
  constructor(address: string, cause: unknown, { hasSecret = false }: { readonly hasSecret?: boolean } = {}) {
    super(
      `cannot connect to ${address}: it closed the connection without responding, as a node does at its connection ` +
        'limit; try another node, or see funknode_node_connections in its metrics' +
        (hasSecret ? `. An unsecured node does the same to a client with a secret: ${UNSET_SECRET}` : ''),
      { cause },
    );
    this.name = 'UnreachableError';
  }
}

/** A server is running at the address, but the TLS handshake failed or its certificate is not acceptable. */
export class UnverifiedServerError extends UnreachableError {
  constructor(address: string, problem: string, cause: unknown) {
    super(`cannot connect to ${address}: ${problem}`, { cause });
    this.name = 'UnreachableError';
  }
}

/** The call was rejected, either by the node or by the leader that it was forwarded to. Nothing was changed. */
export class CallRefusedError extends FunkError {
  readonly code = 'FUNK_CALL_REFUSED';
  /** The name of the gRPC status. */
  readonly status: string;
  /**
   * The node's own error code, such as `FUNK_UNKNOWN_NODE` or `NO_LEADER`, or an empty string if it did not send one.
   */
  readonly reason: string;
  constructor(refusal: { readonly message: string; readonly status: string; readonly reason: string }) {
    super(refusal.message);
    this.status = refusal.status;
    this.reason = refusal.reason;
  }
}

/** The address is not a valid `host:port`. Nothing was sent. */
export class InvalidEndpointError extends FunkError {
  readonly code = 'FUNK_INVALID_ENDPOINT';
}

/** The node that responded belongs to a cluster with a different name. */
export class WrongClusterError extends FunkError {
  readonly code = 'FUNK_WRONG_CLUSTER';
}
