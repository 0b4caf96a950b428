/**
 * Handles the page's management calls, which it makes separately from the update stream. Only the methods that the page
 * uses are allowed.
 */
import type { IncomingMessage } from 'node:http';
import { TLSSocket } from 'node:tls';
import type { ManagementPermission, Peer, Principal } from '../../model/security/access.ts';
import type { AccessControl } from '../../api/access/access-control.ts';
import type { LocalCaller, CallManagement } from '../../api/local-calls.ts';
import { findPolicy } from '../../api/management/methods.ts';
import { accessTokenIn } from '../../api/access/authorization-header.ts';
import { callerOf } from '../../api/access/forwarded-caller.ts';
import { isLoopbackCaller } from './request-origin.ts';
import type { FetchStatus } from './member-vitals.ts';
import type { PageCaller } from './view/messages.ts';
import { isObject } from '../../base/arguments.ts';

/** The longest key fits in base64. */
const REQUEST_BYTES_MAX: number = 2 * 1024 * 1024 + 1024;
/** The time to parse a request depends on its values. A task's config can consist entirely of their delimiters. */
const REQUEST_DELIMITERS_MAX = 70_000;
const [LIST_START, OBJECT_START, COMMA] = Buffer.from('[{,');
/** The maximum nesting depth of a request. No valid management message is nested this deeply. */
const REQUEST_DEPTH_MAX = 16;
const ALL_PERMISSIONS: readonly ManagementPermission[] = ['read', 'operate', 'admin'];
const NO_ACTIONS =
  'An unsecured cluster can only be changed from its own machines: ' +
  'open http://127.0.0.1 on one of them, with the same port, or tunnel to it with ssh -L';

const NO_PERMISSION = 'you have read-only access to the cluster';

export interface PageResponse {
  readonly status: number;
  readonly body: object;
}

export class PageCalls {
  readonly #access: AccessControl;
  readonly #callManagement: CallManagement | undefined;

  /** `callManagement` is undefined if the node has no management port. */
  constructor(access: AccessControl, callManagement: CallManagement | undefined) {
    this.#access = access;
    this.#callManagement = callManagement;
  }

  async callerOf(request: IncomingMessage, peer: Peer): Promise<PageCaller> {
    const { user = '', rights } = await this.#resolvePrincipal(request, peer);
    const { isEnforced } = this.#access;
    const untrusted = this.#untrusted(request, peer);
    if (untrusted !== undefined) return { isEnforced: false, user: '', rights: ['read'], why: untrusted };
    if (isEnforced) return { isEnforced, user, rights, why: '' };
    const mayChange = isLoopbackCaller(request);
    return { isEnforced, user: '', rights: mayChange ? ALL_PERMISSIONS : ['read'], why: mayChange ? '' : NO_ACTIONS };
  }

  async respond(request: IncomingMessage, peer: Peer): Promise<PageResponse> {
    // Other sites can submit a form without a CORS preflight request, but they cannot send JSON that way.
    if (request.headers['content-type'] !== 'application/json')
      return problem(415, 'the content type must be application/json');
    const call = await readCall(request);
    if (typeof call === 'string') return problem(400, call);
    const { method, node } = call;
    const policy = findPolicy(method);
    if (policy?.console === undefined) return problem(404, `${method} is not available through the console`);
    if (node !== undefined && policy.console !== 'any-node')
      return problem(400, `${method} can only be called on the node that serves this page`);
    if (this.#callManagement === undefined) return problem(503, "this node's management port is disabled");
    // If protected mode refuses the call, the management server explains and logs that.
    if (policy.mutates && !isLoopbackCaller(request) && this.#untrusted(request, peer) === undefined) {
      const { rights } = await this.#resolvePrincipal(request, peer);
      if (!rights.includes('operate')) return problem(403, this.#access.isEnforced ? NO_PERMISSION : NO_ACTIONS);
    }
    const response = await this.#callManagement({
      method,
      request: call.request,
      node,
      caller: this.#identify(request, peer),
    });
    return response.kind === 'done'
      ? { status: 200, body: { response: toJsonValue(response.response) } }
      : problem(DENIAL_STATUSES.get(response.status) ?? 409, response.text);
  }

  /** Fetches a node's status with the permissions of the user who is viewing the page. */
  async statusOf(node: string, request: IncomingMessage, peer: Peer): ReturnType<FetchStatus> {
    const caller = this.#identify(request, peer);
    const response = await this.#callManagement?.({ method: 'funk.v1.Node/GetStatus', request: {}, node, caller });
    return response?.kind === 'done' ? (response.response as { status?: Record<string, unknown> }).status : undefined;
  }

  /** Returns the explanation if protected mode limits the caller to reading. */
  #untrusted(request: IncomingMessage, peer: Peer): string | undefined {
    if (!this.#access.isRestricted(peer)) return undefined;
    const refusal = this.#access.refusal(callerOf(peer, headerReader(request)), { kind: 'known' });
    return refusal?.kind === 'untrusted' ? refusal.reason : undefined;
  }

  /**
   * Identifies the caller. A token that was entered as a password is passed on as a bearer token, which is the form
   * that forwarded calls use.
   */
  #identify(request: IncomingMessage, peer: Peer): LocalCaller {
    const caller = toManagementCaller(request, peer);
    const token = accessTokenIn(request.headers.authorization ?? '');
    if (token === undefined || this.#access.principalOf(callerOf(peer, caller.sent)).shown !== 'token') return caller;
    return { ...caller, sent: (name) => (name === 'authorization' ? `Bearer ${token}` : caller.sent(name)) };
  }

  /**
   * Resolves the caller's identity and permissions. If this node has just started, it first checks with the leader
   * whether the cluster has users.
   */
  async #resolvePrincipal(request: IncomingMessage, peer: Peer): Promise<Principal> {
    const caller = callerOf(peer, headerReader(request));
    if (this.#access.isEnforced) await this.#access.settle(caller);
    return this.#access.principalOf(caller);
  }
}

/** The HTTP statuses for gRPC's UNAUTHENTICATED and PERMISSION_DENIED. */
const DENIAL_STATUSES: ReadonlyMap<number, number> = new Map([
  [16, 401],
  [7, 403],
]);

function problem(status: number, text: string): PageResponse {
  return { status, body: { problem: text } };
}

function toManagementCaller(request: IncomingMessage, { address }: Peer): LocalCaller {
  const { socket } = request;
  // The peer certificate is unavailable once the connection has closed.
  const certificate =
    socket instanceof TLSSocket && socket.authorized && !socket.destroyed ? socket.getPeerCertificate() : undefined;
  return { address, certificate, sent: headerReader(request) };
}

function headerReader({ headers }: IncomingMessage): (name: string) => string | undefined {
  return (name) => headers[name]?.toString();
}

interface Call {
  readonly method: string;
  readonly request: unknown;
  /** The node to call, or undefined for this node. */
  readonly node: string | undefined;
}

/** Parses the request body. Returns an error message if it is invalid. */
async function readCall(request: IncomingMessage): Promise<Call | string> {
  const parts: Buffer[] = [];
  let length = 0;
  let delimiters = 0;
  try {
    for await (const part of request as AsyncIterable<Buffer>) {
      length += part.length;
      if (length > REQUEST_BYTES_MAX) return `a request must not exceed ${REQUEST_BYTES_MAX} bytes`;
      for (let at = 0; at < part.length; at++)
        if (part[at] === LIST_START || part[at] === OBJECT_START || part[at] === COMMA) delimiters += 1;
      if (delimiters > REQUEST_DELIMITERS_MAX) return `a request may contain at most ${REQUEST_DELIMITERS_MAX} values`;
      parts.push(part);
    }
  } catch {
    // The connection was closed or timed out.
    return 'the request body is incomplete';
  }
  try {
    const call = JSON.parse(Buffer.concat(parts).toString()) as Readonly<Record<string, unknown>>;
    const { method, node, request: fields } = call;
    const isNodeValid = node === undefined || typeof node === 'string';
    if (typeof method === 'string' && isObject(fields) && isNodeValid)
      return findFault(fields, REQUEST_DEPTH_MAX) ?? { method, request: fields, node };
  } catch {
    // Malformed JSON gets the same response as JSON of the wrong shape.
  }
  return 'the body must be {"method": "…", "request": {…}}';
}

/** Returns an error message if the request cannot be encoded safely, and undefined otherwise. */
function findFault(value: unknown, depthLeft: number): string | undefined {
  if (typeof value !== 'object' || value === null) return undefined;
  if (depthLeft === 0) return `a request may be nested at most ${REQUEST_DEPTH_MAX} levels deep`;
  // For a bytes field, protobufjs accepts any object with a `length` and allocates that many bytes.
  if (!Array.isArray(value) && 'length' in value) return 'a request must not have a field named "length"';
  for (const part of Object.values(value)) {
    const fault = findFault(part, depthLeft - 1);
    if (fault !== undefined) return fault;
  }
  return undefined;
}

/** Prepares a value for JSON serialization by encoding bytes as base64. */
function toJsonValue(value: unknown): unknown {
  if (Buffer.isBuffer(value)) return value.toString('base64');
  if (Array.isArray(value)) return value.map(toJsonValue);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([name, part]) => [name, toJsonValue(part)]));
}
