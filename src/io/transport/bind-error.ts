/** The error that is thrown when a server cannot listen on an address. */
import { FunkError } from '../../base/errors.ts';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';
import { errorMessage } from '../../model/text/error-text.ts';
import { isPortUnavailable } from '../platform/ports.ts';

/** The error codes for bind failures. Some servers have their own code, which is part of the released API. */
export type BindErrorCode =
  /** The node cannot listen on an address. The message names the option and the cause. */
  | 'FUNK_ENDPOINT_UNUSABLE'
  /** The node cannot listen on its management endpoint. */
  | 'FUNK_BIND_FAILED'
  /** The node cannot listen on its HTTP endpoint. */
  | 'FUNK_HTTP_BIND'
  /** The node cannot listen on its Serf RPC address. */
  | 'FUNK_SERF_RPC_BIND';

const EXPLANATIONS: Readonly<Record<string, string>> = {
  EADDRNOTAVAIL: 'no interface on this machine has that address',
  EACCES: 'permission denied: ports below 1024 require privileges',
  ENOTFOUND: 'host not found',
};

/** A server cannot listen on its configured address. No sockets were opened. */
export class EndpointUnusableError extends FunkError {
  readonly code: BindErrorCode;
  readonly exitCode = 78;
  readonly endpoint: Endpoint;
  /** The system error code, such as EADDRINUSE, EADDRNOTAVAIL or EACCES. */
  readonly reason: string;

  /** `name` is the option that sets the address. */
  constructor(name: string, endpoint: Endpoint, cause: unknown, code: BindErrorCode = 'FUNK_ENDPOINT_UNUSABLE') {
    const original = cause instanceof EndpointUnusableError ? cause.cause : cause;
    const message = errorMessage(original);
    const reason = (original as NodeJS.ErrnoException).code ?? message;
    // The Serf RPC port has no default, so omitting its option would disable the server.
    const advice = code === 'FUNK_SERF_RPC_BIND' ? 'choose another' : 'choose another, or omit it to use any free port';
    const why = isPortUnavailable(cause) ? `the port is already in use: ${advice}` : (EXPLANATIONS[reason] ?? message);
    super(`${name} ${formatEndpoint(endpoint)}: ${why}`, { cause });
    this.code = code;
    this.endpoint = endpoint;
    this.reason = reason;
  }
}
