/** What the page may ask of the node beside its stream: the methods of the management port that it uses, and no others. */
import type { IncomingMessage } from 'node:http';
import { TLSSocket } from 'node:tls';
import type { ManagementRight, Peer, Standing } from '../../model/access.ts';
import type { AccessControl } from '../../handle/access-control.ts';
import type { Asker, AskManagement } from '../../handle/local-calls.ts';
import { callerOf } from '../../handle/passed-caller.ts';
import { isLoopbackAsker } from './asking-browser.ts';
import type { AskStatus } from './member-vitals.ts';

/** What one node says of itself, and of others: the page compares them. */
const OF_ANY_NODE: readonly string[] = ['funk.v1.Node/GetStatus', 'funk.v1.Node/ListMembers'];

/** True: it changes something. */
const METHODS: Readonly<Record<string, boolean>> = {
  'funk.v1.Node/PlanShards': false,
  'funk.v1.Node/RoundTrip': false,
  'funk.v1.Node/GetStatus': false,
  'funk.v1.Node/ListMembers': false,
  'funk.v1.Kv/Range': false,
  'funk.v1.Security/ReadAudit': false,
  'funk.v1.Security/ListTokens': false,
  'funk.v1.Security/ListUsers': false,
  'funk.v1.Node/Drain': true,
  'funk.v1.Node/Undrain': true,
  'funk.v1.Node/StepDown': true,
  'funk.v1.Node/AddNode': true,
  'funk.v1.Node/RemoveNode': true,
  'funk.v1.Node/ForceLeave': true,
  'funk.v1.Node/ConfigureShards': true,
  'funk.v1.Node/TakeRestartPermit': true,
  'funk.v1.Node/GiveRestartPermit': true,
  'funk.v1.Operations/Pause': true,
  'funk.v1.Operations/Resume': true,
  'funk.v1.Security/RevokeTokens': true,
  // Ends the hold of a lock: only if it is still the same.
  'funk.v1.Kv/Txn': true,
};

const REQUEST_BYTES_MAX = 64 * 1024;
const ALL_RIGHTS: readonly ManagementRight[] = ['read', 'operate', 'admin'];
const NO_ACTIONS =
  'Without --secure, the cluster can be changed from its own machines alone: open http://127.0.0.1 there, at the same port, or tunnel to it with ssh -L';

const NO_RIGHT = 'you may look at the cluster, and not change it';

export interface PageAnswer {
  readonly status: number;
  readonly body: object;
}

/** Who looks at the page, and which actions it offers. */
export interface PageCaller {
  readonly isEnforced: boolean;
  /** Empty for nobody in particular. */
  readonly user: string;
  readonly rights: readonly ManagementRight[];
  /** Why rights are missing that others have; empty otherwise. */
  readonly why: string;
}

export class PageCalls {
  readonly #access: AccessControl;
  readonly #ask: AskManagement | undefined;

  /** `ask`: undefined where the node has no management port. */
  constructor(access: AccessControl, ask: AskManagement | undefined) {
    this.#access = access;
    this.#ask = ask;
  }

  async callerOf(request: IncomingMessage, peer: Peer): Promise<PageCaller> {
    const { user = '', rights } = await this.#standingOf(request, peer);
    const { isEnforced } = this.#access;
    if (isEnforced) return { isEnforced, user, rights, why: '' };
    const mayChange = isLoopbackAsker(request);
    return { isEnforced, user: '', rights: mayChange ? ALL_RIGHTS : ['read'], why: mayChange ? '' : NO_ACTIONS };
  }

  async answer(request: IncomingMessage, peer: Peer): Promise<PageAnswer> {
    // Other sites can send a form without asking first, but no JSON.
    if (request.headers['content-type'] !== 'application/json') return problem(415, 'send application/json');
    const asked = await readCall(request);
    if (typeof asked === 'string') return problem(400, asked);
    const { method, node } = asked;
    const isChange = METHODS[method];
    if (isChange === undefined) return problem(404, `the console does not ask for ${method}`);
    if (node !== undefined && !OF_ANY_NODE.includes(method))
      return problem(400, `${method} is asked of the node of the page alone`);
    if (this.#ask === undefined) return problem(503, 'the management port of this node is off');
    if (isChange && !isLoopbackAsker(request)) {
      const { rights } = await this.#standingOf(request, peer);
      if (!rights.includes('operate')) return problem(403, this.#access.isEnforced ? NO_RIGHT : NO_ACTIONS);
    }
    const answer = await this.#ask({ method, request: asked.request, node, asker: askerOf(request, peer) });
    return answer.kind === 'done'
      ? { status: 200, body: { response: plain(answer.response) } }
      : problem(answer.status === UNAUTHENTICATED ? 401 : 409, answer.text);
  }

  /** Asked with the rights of the reader. */
  async statusOf(node: string, request: IncomingMessage, peer: Peer): ReturnType<AskStatus> {
    const asker = askerOf(request, peer);
    const answer = await this.#ask?.({ method: 'funk.v1.Node/GetStatus', request: {}, node, asker });
    return answer?.kind === 'done' ? (answer.response as { status?: Record<string, unknown> }).status : undefined;
  }

  /** A node that has just started asks the leader first whether the cluster has users. */
  async #standingOf(request: IncomingMessage, peer: Peer): Promise<Standing> {
    const caller = callerOf(peer, sentWith(request));
    if (this.#access.isEnforced) await this.#access.settle(caller);
    return this.#access.standingOf(caller);
  }
}

/** Of gRPC. */
const UNAUTHENTICATED = 16;

function problem(status: number, text: string): PageAnswer {
  return { status, body: { problem: text } };
}

function askerOf(request: IncomingMessage, { address }: Peer): Asker {
  const { socket } = request;
  const certificate = socket instanceof TLSSocket && socket.authorized ? socket.getPeerCertificate() : undefined;
  return { address, certificate, sent: sentWith(request) };
}

function sentWith({ headers }: IncomingMessage): (name: string) => string | undefined {
  return (name) => headers[name]?.toString();
}

interface Call {
  readonly method: string;
  readonly request: unknown;
  /** Undefined: this one. */
  readonly node: string | undefined;
}

/** A text says what is wrong. */
async function readCall(request: IncomingMessage): Promise<Call | string> {
  const parts: Buffer[] = [];
  let length = 0;
  for await (const part of request as AsyncIterable<Buffer>) {
    length += part.length;
    if (length > REQUEST_BYTES_MAX) return `a request has ${REQUEST_BYTES_MAX} bytes at most`;
    parts.push(part);
  }
  try {
    const call: unknown = JSON.parse(Buffer.concat(parts).toString());
    if (typeof call === 'object' && call !== null && 'method' in call && 'request' in call)
      return {
        method: String(call.method),
        request: call.request,
        node: 'node' in call ? String(call.node) : undefined,
      };
  } catch {
    // The same answer as for other JSON.
  }
  return 'send {"method": "…", "request": {…}}';
}

/** Bytes as base64. */
function plain(value: unknown): unknown {
  if (Buffer.isBuffer(value)) return value.toString('base64');
  if (Array.isArray(value)) return value.map(plain);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([name, part]) => [name, plain(part)]));
}
