/** The methods of the management port for other servers of this node, without a connection. */
import { EventEmitter } from 'node:events';
import {
  type handleUnaryCall,
  Metadata,
  type ServerUnaryCall,
  type ServiceDefinition,
  status,
  type UntypedServiceImplementation,
} from '@grpc/grpc-js';
import { errorOfRefusal } from '../../api/access/access-errors.ts';
import type { AccessControl } from '../../api/access/access-control.ts';
import type { LocalAnswer, LocalCall } from '../../api/local-calls.ts';
import type { TlsIdentity } from '../../io/tls/tls-identity.ts';
import type { Caller } from '../../model/access.ts';
import type { NodeId } from '../../model/ids.ts';
import type { LeaderForwarder } from './leader-forwarder.ts';
import { refusalOfMethod } from './method-rights.ts';
import { callerOf } from './rpc.ts';
import { isForeseen, statusResponse } from '../../api/management/status.ts';
import type { ReportFailure } from '../../model/contained-failures.ts';

type Method = handleUnaryCall<unknown, unknown>;
type Definition = ServiceDefinition[string];

/** For the answer of another node. */
const OTHER_BOUND_MS = 4_000;

export interface LocalMethodsParts {
  readonly access: AccessControl;
  readonly identity: TlsIdentity | undefined;
  /** The name of this node. */
  readonly self: () => NodeId;
  readonly forwarder: LeaderForwarder;
  readonly reportFailure: ReportFailure;
}

export class LocalMethods {
  readonly #parts: LocalMethodsParts;
  readonly #methods: Map<string, { readonly definition: Definition; readonly handler: Method }> = new Map();

  constructor(parts: LocalMethodsParts) {
    this.#parts = parts;
  }

  /** Returns the implementation. */
  add(service: ServiceDefinition, implementation: UntypedServiceImplementation): UntypedServiceImplementation {
    for (const [name, definition] of Object.entries(service)) {
      const isUnary = !definition.requestStream && !definition.responseStream;
      const handler = implementation[name] as Method | undefined;
      if (isUnary && handler !== undefined) this.#methods.set(definition.path.slice(1), { definition, handler });
    }
    return implementation;
  }

  async ask({ method, request, node, asker }: LocalCall): Promise<LocalAnswer> {
    const found = this.#methods.get(method);
    if (found === undefined) return refused(status.UNIMPLEMENTED, `unknown method ${method}`);
    const metadata = new Metadata();
    for (const name of ['authorization', 'token']) {
      const value = asker.sent(name);
      if (value === undefined) continue;
      // HTTP allows more characters in a header than gRPC does in metadata.
      if (!/^[ -~]*$/.test(value))
        return refused(status.INVALID_ARGUMENT, `the header ${name} must be printable ASCII`);
      metadata.set(name, value);
    }
    const call = new CallInside(metadata, asker);
    const { access, identity, self } = this.#parts;
    const caller = callerOf(call, metadata, identity);
    const refusal = await refusalOfMethod(access, caller, `/${method}`);
    if (refusal !== undefined) return refused(statusResponse(errorOfRefusal(refusal)).code, refusal.reason);
    const { definition, handler } = found;
    try {
      // Through bytes and back: so absent fields get their defaults, and strange ones an error.
      call.request = definition.requestDeserialize(definition.requestSerialize(request));
    } catch (error) {
      return refused(status.INVALID_ARGUMENT, error instanceof Error ? error.message : String(error));
    }
    if (node !== undefined && node !== self())
      return await this.#askOther(node as NodeId, definition, call.request, caller);
    return await new Promise((resolve) => {
      handler(call as unknown as ServerUnaryCall<unknown, unknown>, (error, response) => {
        if (error) resolve(refused(error.code ?? status.UNKNOWN, error.details ?? 'the call failed'));
        else
          resolve({ kind: 'done', response: definition.responseDeserialize(definition.responseSerialize(response)) });
      });
    });
  }

  async #askOther(node: NodeId, method: Definition, request: unknown, caller: Caller): Promise<LocalAnswer> {
    const { signal } = new AbortController();
    const call = { request, caller, hops: 0, deadline: Number.POSITIVE_INFINITY, signal };
    try {
      const to = { node, boundMs: OTHER_BOUND_MS };
      return { kind: 'done', response: await this.#parts.forwarder.forwardTo(call, to, method, request) };
    } catch (error) {
      if (!isForeseen(error)) this.#parts.reportFailure(error, `forwarding ${method.path.slice(1)}`);
      const { code, details } = statusResponse(error);
      return refused(code ?? status.UNKNOWN, details ?? 'the call failed');
    }
  }
}

function refused(code: number, text: string): LocalAnswer {
  return { kind: 'refused', status: code, text };
}

/** What the methods read of a call of gRPC. */
class CallInside extends EventEmitter {
  request: unknown;
  readonly metadata: Metadata;
  readonly #asker: LocalCall['asker'];

  constructor(metadata: Metadata, asker: LocalCall['asker']) {
    super();
    this.metadata = metadata;
    this.#asker = asker;
  }

  getPeer(): string {
    return this.#asker.address;
  }

  getAuthContext(): ReturnType<ServerUnaryCall<unknown, unknown>['getAuthContext']> {
    const { certificate } = this.#asker;
    return certificate === undefined ? {} : { transportSecurityType: 'ssl', sslPeerCertificate: certificate };
  }

  getDeadline(): number {
    return Number.POSITIVE_INFINITY;
  }
}
