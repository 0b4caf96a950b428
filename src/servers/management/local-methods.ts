/** Lets this node's other servers call the management methods in-process, without a connection. */
import { type ServiceDefinition, status } from '@grpc/grpc-js';
import { toAccessError } from '../../api/access/access-errors.ts';
import type { LocalResponse, LocalCall } from '../../api/local-calls.ts';
import { INTERNAL_ERROR, statusResponse } from '../../api/management/status.ts';
import type { NodeId } from '../../model/ids.ts';
import { errorMessage } from '../../model/text/error-text.ts';
import { authorizeMethod } from './method-permissions.ts';
import { peerText } from './peer-text.ts';
import { CallAborter, type HandlerContext, identifyCaller, reportIfUnexpected, runUnary } from './rpc.ts';
import type { Handlers } from './services.ts';
import type { UnaryCall } from './unary-call.ts';

type Definition = ServiceDefinition[string];

/** The timeout for a response from another node. */
const FORWARD_TIMEOUT_MS = 4_000;
/**
 * The only headers that are passed on. In particular, the header that names the user on whose behalf a call is made is
 * accepted only in a gRPC call from a voter.
 */
const CREDENTIAL_HEADERS: readonly string[] = ['authorization', 'token'];

export class LocalMethods {
  readonly #context: HandlerContext;
  readonly #handlers: Handlers;
  readonly #definitions: ReadonlyMap<string, Definition>;

  constructor(context: HandlerContext, handlers: Handlers) {
    this.#context = context;
    this.#handlers = handlers;
    const services: readonly ServiceDefinition[] = Object.values(context.protos);
    const methods = services.flatMap((service) => Object.values(service));
    this.#definitions = new Map(methods.map((definition) => [definition.path.slice(1), definition]));
  }

  async callLocally(call: LocalCall): Promise<LocalResponse> {
    try {
      return await this.#call(call);
    } catch (error) {
      this.#context.reportFailure(error, call.method);
      return refused(INTERNAL_ERROR.code, INTERNAL_ERROR.details);
    }
  }

  async #call({ method, request: fields, node, caller: requester }: LocalCall): Promise<LocalResponse> {
    const context = this.#context;
    const definition = this.#definitions.get(method);
    const handler = this.#handlers.get(method);
    if (definition === undefined || typeof handler !== 'function')
      return refused(status.UNIMPLEMENTED, `unknown method ${method}`);
    // HTTP allows more characters in a header than gRPC does in metadata.
    const invalid = CREDENTIAL_HEADERS.find((name) => !/^[ -~]*$/.test(requester.sent(name) ?? ''));
    if (invalid !== undefined) return refused(status.INVALID_ARGUMENT, `the header ${invalid} must be printable ASCII`);
    const sent = (name: string): string | undefined =>
      CREDENTIAL_HEADERS.includes(name) ? requester.sent(name) : undefined;
    const caller = identifyCaller({ ...requester, address: peerText(requester.address), sent }, context.identity);
    const refusal = await authorizeMethod(context.access, caller, `/${method}`);
    if (refusal !== undefined) return refused(statusResponse(toAccessError(refusal)).code, refusal.reason);
    let request: unknown;
    try {
      // Serialize and deserialize the request, so that absent fields get their defaults and invalid ones cause an
      // error.
      request = definition.requestDeserialize(definition.requestSerialize(fields));
    } catch (error) {
      return refused(status.INVALID_ARGUMENT, errorMessage(error));
    }
    const aborter = new CallAborter();
    const call = { request, caller, hops: 0, deadline: Number.POSITIVE_INFINITY, signal: aborter.signal };
    if (node !== undefined && node !== context.handle.view().id)
      return await this.#forward(node as NodeId, definition, call);
    const result = await runUnary(context, { method, handler }, call, aborter);
    if (result.failure !== undefined) return refused(result.failure.code, result.failure.details);
    return { kind: 'done', response: definition.responseDeserialize(definition.responseSerialize(result.response)) };
  }

  async #forward(node: NodeId, method: Definition, call: UnaryCall<unknown>): Promise<LocalResponse> {
    try {
      const to = { node, boundMs: FORWARD_TIMEOUT_MS };
      return { kind: 'done', response: await this.#context.forwarder.forwardTo(call, to, method, call.request) };
    } catch (error) {
      reportIfUnexpected(this.#context, `forwarding ${method.path.slice(1)}`, error);
      const { code, details } = statusResponse(error);
      return refused(code, details);
    }
  }
}

function refused(code: number, text: string): LocalResponse {
  return { kind: 'refused', status: code, text };
}
