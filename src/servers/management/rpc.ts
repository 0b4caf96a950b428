/** Wraps plain functions as gRPC methods, adding deadlines, cancellation, error statuses and counters. */
import {
  type handleServerStreamingCall,
  type Metadata,
  type handleUnaryCall,
  type ServerUnaryCall,
  type ServerWritableStream,
  type StatusObject,
  status,
} from '@grpc/grpc-js';
import type { ManageWorkload } from '../../api/manage-workload.ts';
import type { Caller } from '../../model/security/access.ts';
import type { History } from '../../model/ports/history.ts';
import type { Logger } from '../../model/ports/logger.ts';
import { StoppedError } from '../../api/handle-errors.ts';
import type { AccessControl } from '../../api/access/access-control.ts';
import { callerOf as callerFrom } from '../../api/access/forwarded-caller.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import type { Securing } from '../../api/securing.ts';
import type { StoreAccess } from '../../api/store-access.ts';
import type { CertificateIssuer } from '../../io/tls/certificate-issuer.ts';
import { identifyPeer } from '../../io/tls/secure-names.ts';
import type { TlsIdentity } from '../../io/tls/tls-identity.ts';
import { errorMessage } from '../../model/text/error-text.ts';
import type { AttachApplication } from './application-stream.ts';
import type { CallCounts } from './call-counts.ts';
import { CallerGoneError, StreamLimitError } from '../../api/management/errors.ts';
import { findPolicy, methodTimeoutMs } from '../../api/management/methods.ts';
import type { LocalCaller } from '../../api/local-calls.ts';
import type { LeaderForwarder } from './leader-forwarder.ts';
import { whileAllowed } from './method-permissions.ts';
import type { MapHistory } from './map-history.ts';
import type { StreamRegistry } from './stream-registry.ts';
import type { Protos } from '../../api/management/protos.ts';
import { grpcStatus, INTERNAL_ERROR, isExpectedError, statusResponse } from '../../api/management/status.ts';
import type { ReportFailure } from '../../model/node/contained-failures.ts';
import { HOPS_KEY, noResponse, type UnaryCall } from './unary-call.ts';

/**
 * Reloads the settings. Returns the settings that changed, those that require a restart, and those that were rejected.
 */
export type Reload = () => Promise<Readonly<Record<'changed' | 'needsRestart' | 'refused', readonly string[]>>>;

export interface HandlerContext {
  readonly handle: NodeHandle;
  readonly forwarder: LeaderForwarder;
  readonly maps: MapHistory;
  readonly protos: Protos;
  readonly counts: CallCounts;
  readonly access: AccessControl;
  readonly logger: Logger | undefined;
  readonly reportFailure: ReportFailure;
  /** The store that holds users, roles and tokens. Every node has one. */
  readonly store: StoreAccess | undefined;
  /** The TLS identity, or undefined if the node is not secured. */
  readonly identity: TlsIdentity | undefined;
  readonly issuer: CertificateIssuer | undefined;
  readonly history: History | undefined;
  /** Tests the ports of the node's peers, and updates its health report. */
  readonly probePeers?: (() => Promise<void>) | undefined;
  readonly reload: Reload | undefined;
  readonly manageWorkload?: ManageWorkload | undefined;
  readonly securing: Securing | undefined;
  /** It is undefined if the node is embedded in an application. */
  readonly attachApplication?: AttachApplication | undefined;
}

export type UnaryHandler<Request, Response> = (
  context: HandlerContext,
  call: UnaryCall<Request>,
) => Response | Promise<Response>;

export interface UnaryRpc<Request, Response> {
  /** The method, in the form `package.Service/Method`. */
  readonly method: string;
  readonly handler: UnaryHandler<Request, Response>;
}

/** The result of a unary method, which is either a response or an error status. */
export type UnaryResult<Response> =
  { readonly failure?: undefined; readonly response: Response } | { readonly failure: StatusObject };

/** Aborts a unary call. Most handlers never use the signal, which is expensive, so it is created on demand. */
export class CallAborter {
  readonly #controller: AbortController = new AbortController();
  #reject: ((reason: Error) => void) | undefined;

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  abort(reason: Error): void {
    this.#reject?.(reason);
    this.#controller.abort(reason);
  }

  /** Runs a handler. It rejects when the call is aborted or times out, even if the handler ignores the signal. */
  run<Response>(
    handler: () => Response | Promise<Response>,
    timeoutMs: number,
    method = '',
  ): Response | Promise<Response> {
    const result = handler();
    // Most queries respond at once, and need no timer.
    if (!(result instanceof Promise)) return result;
    const timeout = setTimeout(() => this.abort(noResponse('the call took too long', method)), timeoutMs);
    return new Promise<Response>((resolve, reject) => {
      this.#reject = reject;
      result.then(resolve, reject);
    }).finally(() => clearTimeout(timeout));
  }
}

class RemoteCall<Request> implements UnaryCall<Request> {
  /**
   * All calls share this getter. An object literal would create one for each call, which V8 allocates in its old
   * generation, so that everything that the call refers to would survive until a full garbage collection. It is an own
   * property, so that `{ ...call }` copies it.
   */
  static readonly #SIGNAL: PropertyDescriptor = {
    enumerable: true,
    get(this: RemoteCall<unknown>): AbortSignal {
      return this.#aborter.signal;
    },
  };

  readonly request: Request;
  readonly caller: Caller;
  readonly hops: number;
  readonly deadline: Date | number;
  readonly isRemote = true;
  declare readonly signal: AbortSignal;
  readonly #aborter: CallAborter;

  constructor(call: ServerUnaryCall<Request, unknown>, identity: TlsIdentity | undefined, aborter: CallAborter) {
    const hops = Number(call.metadata.get(HOPS_KEY)[0] ?? 0);
    this.request = call.request;
    this.caller = callerOf(call, call.metadata, identity);
    // Treat an invalid value as already forwarded, so that the call is not forwarded again.
    this.hops = Number.isSafeInteger(hops) ? hops : 1;
    this.deadline = call.getDeadline();
    this.#aborter = aborter;
    Object.defineProperty(this, 'signal', RemoteCall.#SIGNAL);
  }
}

/** Creates a gRPC method that responds with the handler's result, or with the status for the error that it throws. */
export function unary<Request, Response>(
  context: HandlerContext,
  rpc: UnaryRpc<Request, Response>,
): handleUnaryCall<Request, Response> {
  return (grpcCall, callback) => {
    const aborter = new CallAborter();
    const respond = (result: UnaryResult<Response>): void =>
      result.failure === undefined ? callback(null, result.response) : callback(result.failure);
    const running = runUnary(context, rpc, new RemoteCall(grpcCall, context.identity, aborter), aborter);
    if (!(running instanceof Promise)) return respond(running);
    const onCancelled = (): void => aborter.abort(new CallerGoneError('the caller cancelled the request'));
    grpcCall.on('cancelled', onCancelled);
    running
      .then((result) => {
        grpcCall.off('cancelled', onCancelled);
        respond(result);
      })
      .catch((error: unknown) => {
        context.reportFailure(error, rpc.method);
        callback(INTERNAL_ERROR);
      });
  };
}

/**
 * Runs a handler within the method's timeout, counts the call, and records it in the event history. The caller must
 * already be authorized. `aborter` controls `call.signal`. It returns a promise only if the handler does.
 */
export function runUnary<Request, Response>(
  context: HandlerContext,
  { method, handler }: UnaryRpc<Request, Response>,
  call: UnaryCall<Request>,
  aborter: CallAborter,
): UnaryResult<Response> | Promise<UnaryResult<Response>> {
  const succeed = (response: Response): UnaryResult<Response> => {
    const code = errorCodeIn(response);
    context.counts.add(method, code ?? 'OK');
    noteCommand(context, method, call, code);
    return { response };
  };
  const fail = (error: unknown): UnaryResult<Response> => {
    context.counts.add(method, status[grpcStatus(error)] ?? 'UNKNOWN');
    reportIfUnexpected(context, method, error);
    noteCommand(context, method, call, errorMessage(error));
    return { failure: statusResponse(error) };
  };
  let response: Response | Promise<Response>;
  try {
    response = aborter.run(() => handler(context, call), methodTimeoutMs(method), method);
  } catch (error) {
    return fail(error);
  }
  return response instanceof Promise ? response.then(succeed, fail) : succeed(response);
}

/**
 * A function that writes the responses of a call. The signal is aborted when the caller disconnects or the server
 * stops.
 */
export type StreamHandler<Request, Response> = (
  context: HandlerContext,
  call: ServerWritableStream<Request, Response>,
  signal: AbortSignal,
) => Promise<void>;

/**
 * Creates a gRPC method that streams what the handler writes. If the handler throws, the stream ends with the status
 * for that error.
 */
export function streaming<Request, Response>(
  context: HandlerContext,
  streams: StreamRegistry,
  { method, handler }: { readonly method: string; readonly handler: StreamHandler<Request, Response> },
): handleServerStreamingCall<Request, Response> {
  return (call) => {
    const aborter = new AbortController();
    const caller = context.access.forStream(callerOf(call, call.metadata, context.identity));
    const leave = streams.enter({ end: () => aborter.abort(new StoppedError('the node is stopping')) });
    if (leave === undefined) {
      failStream(context, { method, call, error: streamLimit() });
      return;
    }
    call.on('cancelled', () => aborter.abort(new CallerGoneError('the caller cancelled the request')));
    const forget = whileAllowed(context.access, caller, method, (error) => aborter.abort(error));
    const end = (): void => {
      forget();
      leave();
    };
    handler(context, call, aborter.signal)
      .then(
        () => {
          end();
          context.counts.add(method, 'OK');
          call.end();
        },
        (error: unknown) => {
          end();
          failStream(context, { method, call, error });
        },
      )
      .catch((error: unknown) => context.reportFailure(error, method));
  };
}

export function streamLimit(): StreamLimitError {
  return new StreamLimitError('this node has reached its stream limit; use another node');
}

/** Ends a stream with the gRPC status that corresponds to an error, and counts the call. */
export function failStream(
  context: HandlerContext,
  failed: {
    readonly method: string;
    readonly call: { emit(event: 'error', status: StatusObject): boolean };
    readonly error: unknown;
  },
): void {
  const { method, call, error } = failed;
  context.counts.add(method, status[grpcStatus(error)] ?? 'UNKNOWN');
  reportIfUnexpected(context, method, error);
  call.emit('error', statusResponse(error));
}

/** Logs and counts an error, unless it is one of the expected errors listed in `status.ts`. */
export function reportIfUnexpected(context: HandlerContext, method: string, error: unknown): void {
  if (!isExpectedError(error)) context.reportFailure(error, method);
}

/**
 * Identifies the caller of a unary or streaming method. `identity` is this node's TLS identity. `PacedCalls` has read
 * the certificate and formatted the address once for the connection, but the certificate's owner can change.
 */
export function callerOf(
  call: Pick<ServerUnaryCall<unknown, unknown>, 'getPeer' | 'getAuthContext'>,
  metadata: Metadata,
  identity: TlsIdentity | undefined,
): Caller {
  // `paced-calls.ts` adds the second field.
  const context: (ReturnType<typeof call.getAuthContext> & Pick<Caller, 'untimely'>) | undefined =
    identity && call.getAuthContext();
  const sent = (name: string): string | undefined => metadata.get(name)[0]?.toString();
  const caller = identifyCaller({ address: call.getPeer(), certificate: context?.sslPeerCertificate, sent }, identity);
  return context?.untimely === undefined ? caller : { ...caller, untimely: context.untimely };
}

/** Identifies a caller by its connection and its headers or metadata. `peerText` must have formatted the address. */
export function identifyCaller({ address, certificate, sent }: LocalCaller, identity: TlsIdentity | undefined): Caller {
  if (certificate === undefined || identity === undefined) return callerFrom({ address, identity: undefined }, sent);
  return callerFrom({ address, ...identifyPeer(certificate, identity) }, sent);
}

/** Returns the error code in a response from clusterfunk's services, if there is one. */
function errorCodeIn(response: unknown): string | undefined {
  if (typeof response !== 'object' || response === null || !('error' in response)) return undefined;
  const error = response.error;
  if (typeof error !== 'object' || error === null || !('errorCode' in error)) return undefined;
  return String(error.errorCode);
}

/** The request fields that identify the subject of a command. None of them contains a secret. */
const SUBJECT_FIELDS = ['nodeId', 'name', 'operation', 'holder', 'reason', 'user', 'set'] as const;

/**
 * Records operator commands and their outcomes in the node's event history. Records a command. `problem` is the reason
 * why it failed, or undefined if it succeeded.
 */
function noteCommand(
  { history, access }: { readonly history: History | undefined; readonly access: AccessControl },
  method: string,
  { request, caller }: { readonly request: unknown; readonly caller: Caller },
  problem: string | undefined,
): void {
  if (history === undefined || !isCommand(method)) return;
  const name = method.slice(method.lastIndexOf('/') + 1);
  const fields = request as Readonly<Record<string, unknown>>;
  const named = SUBJECT_FIELDS.map((field) => fields[field]).filter(
    (value) => typeof value === 'string' && value !== '',
  );
  if (name === 'DeleteEntity') named.push(`of the class ${String(fields['className'])}`);
  if (named[0] === 'list' && fields['set'] === undefined) return;
  const node = fields['nodeId'];
  const text = [methodToWords(name), ...new Set(named)].join(' ');
  history.note({
    kind: 'command',
    what: problem === undefined ? 'done' : 'failed',
    ...(typeof node === 'string' && node !== '' && { node }),
    text: problem === undefined ? text : `${text}: ${problem}`,
    by: callerName(access, caller),
  });
}

function isCommand(method: string): boolean {
  const policy = findPolicy(method);
  return policy?.mutates === true && (policy.permission === 'operate' || policy.permission === 'admin');
}

export function callerName(access: AccessControl, caller: Caller): string {
  const { user, node } = access.principalOf(caller);
  return user ?? node ?? caller.address;
}

/** Converts a method name to words, for example `TakeRestartPermit` to "take restart permit". */
function methodToWords(method: string): string {
  return method.replaceAll(/(?<=.)([A-Z])/g, ' $1').toLowerCase();
}
