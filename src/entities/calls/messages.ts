/** The requests and replies that nodes exchange for entities. Each is one line: a JSON header, a tab and a payload. */

/** The limit for the encoded arguments of a call, and for its result. */
export const PAYLOAD_BYTES_MAX: number = 1024 * 1024;
/** A method that has started has this long after its deadline to finish, on any owner. Then it is abandoned. */
export const OVERRUN_MS = 10_000;
/** A previous owner sends its last replies before a graceful move, but they can arrive after the new shard map. */
export const LAST_REPLIES_MS = 250;
/** The calls that a call leads to, at any depth, time out no later than this long after its deadline. */
export const NESTED_OVERRUN_MS: number = 3 * OVERRUN_MS;
/** No method runs under a call's ID this long after its deadline. One second is for the messages in transit. */
export const ID_LIFETIME_MS: number = NESTED_OVERRUN_MS + OVERRUN_MS + 1_000;

/** Identifies a call across its retries. `receipts.ts` explains the fields. */
export interface CallId {
  readonly caller: string;
  readonly slot: string;
  readonly seq: number;
  readonly floor: number;
  /** The slot of the outermost call. */
  readonly root?: string | undefined;
}

export interface Request extends CallId {
  /**
   * `alarm` runs the entity's alarm if it is due. `probe` asks whether the entity is waiting, directly or through other
   * entities, for one of the runs in `chain`. `cancel` withdraws the request with the same ID (see `CancelReason`),
   * `describe` lists the node's classes, and `inspect` and `delete` come from operators.
   */
  readonly kind: 'call' | 'alarm' | 'probe' | 'cancel' | 'describe' | 'inspect' | 'delete';
  /** The entity's class name and key, separated by a slash. */
  readonly entity: string;
  readonly method: string;
  /** The encoded arguments. For a probe, these are the entities that it has visited. */
  readonly payload: string;
  /** The epoch of the entity's shard in the sender's map. No other ownership may execute the request. */
  readonly epoch: number;
  /** This is negative if a method that has started is retried after its deadline. */
  readonly timeoutMs: number;
  /** The deadline in Unix milliseconds, on the clock of the first caller. Each level of nesting adds `OVERRUN_MS`. */
  readonly deadline: number;
  /** The IDs of the method runs that are waiting for this call. */
  readonly chain: readonly string[];
  readonly trace: Readonly<Record<string, string>> | undefined;
  /** See `lane.ts`. */
  readonly lane?: number | undefined;
  /**
   * How often the calling methods have started again on purpose, after `waitFor` or a failed alarm. Unlike a rerun
   * after a failover, a new round must see fresh results (method-run.ts).
   */
  readonly round?: number | undefined;
  /** Set if an earlier attempt ended with a failed save, or with the loss of the connection to its owner. */
  readonly lastFailure?: 'save' | 'owner' | undefined;
  /** Whether the reply `started` is in force. */
  readonly hasStarted?: boolean | undefined;
  /** For a nested call, the time until the earliest deadline of the outer calls. A long poll must end before that. */
  readonly waitMs?: number | undefined;
  /** Whether an earlier reply had `hasEffects`. */
  readonly hasEffects?: boolean | undefined;
}

export interface Reply {
  /**
   * - `result` and `error` are the outcome of the call, whichever attempt produced it.
   * - `refused` is an error for this attempt only. An earlier attempt may still have taken effect.
   * - `retry` means that this attempt had no effect, and `unknown` that it may have. Their payload is the reason.
   * - `lost` is like `unknown`, but is never sent: the connection has closed.
   * - `started` is followed by another reply. The method is about to make its first nested call, so it must run to its
   *   end from now on. It is sent only if the request has the field `hasStarted`.
   * - `postponed` is also followed by another reply. Without `hasEffects`, it revokes `started`. It is sent only after
   *   `started` or the loss of an owner.
   * - `finished` follows a reply with `isBusy`, once nothing runs under the call's ID any longer.
   * - `withdrawn` responds to a withdrawal. The call has left the mailbox, or the owner has reported its failure.
   */
  readonly kind: (typeof REPLY_KINDS)[number] | 'lost';
  readonly payload: string;
  /** Whether the owner has saved a receipt, so that a retry would get the same result. */
  readonly isSaved?: boolean;
  /** Whether a nested call may have changed something. */
  readonly hasEffects?: boolean | undefined;
  /** Whether nested calls that the method has given up may still be running under the call's ID. */
  readonly isBusy?: boolean | undefined;
}

/** Callers recognize the first two by their text, which is therefore part of the protocol. */
export const MOVED: Reply = { kind: 'retry', payload: 'the node that received the call does not serve the shard' };
export const EXPIRED: Reply = { kind: 'retry', payload: 'the call waited for earlier calls to the entity' };
export const OUT_OF_ORDER: Reply = { kind: 'retry', payload: 'an earlier call to the entity must be sent again' };
export const WITHDRAWN: Reply = { kind: 'withdrawn', payload: '' };

/**
 * What the caller does after a `cancel`, which carries this in its `method`.
 *
 * - `withdrawn`: its application no longer waits, but the caller still wants the reply.
 * - `retrying`: it sends the call to the next owner.
 * - `gone`: nothing is known, as when the connection has closed.
 */
export type CancelReason = 'withdrawn' | 'retrying' | 'gone';

const REQUEST_KINDS: readonly unknown[] = ['call', 'alarm', 'probe', 'cancel', 'describe', 'inspect', 'delete'];
const REPLY_KINDS = [
  'result',
  'error',
  'refused',
  'retry',
  'unknown',
  'postponed',
  'started',
  'withdrawn',
  'finished',
] as const;

/** Returns false if another reply to the same request follows. */
export function isFinal({ kind, isBusy }: Reply): boolean {
  return kind !== 'postponed' && kind !== 'started' && isBusy !== true;
}

/** Returns a request that concerns no entity. */
export function controlRequest(kind: 'cancel' | 'describe'): Request {
  const numbers = { seq: 0, floor: 0, epoch: 0, timeoutMs: 0, deadline: 0 };
  return { ...numbers, kind, entity: '', method: '', payload: '[]', caller: '', slot: '', chain: [], trace: undefined };
}

export function encodeRequest(id: number, request: Request): string {
  const { kind, entity, method, caller, slot, seq, floor, epoch, timeoutMs, deadline, chain, trace } = request;
  const header: unknown[] = [id, kind, entity, method, caller, slot, seq, floor, epoch, timeoutMs, deadline, chain];
  header.push(trace, request.lane ?? 0, request.round ?? 0, request.lastFailure, kind);
  header.push(request.root, request.hasStarted, request.waitMs, request.hasEffects);
  return `${JSON.stringify(header)}\t${request.payload}`;
}

/** Throws if the line is malformed. */
export function decodeRequest(line: string): [id: number, request: Request] {
  const [header, payload] = split(line);
  const [id, , entity, method, caller, slot, seq, floor, epoch, timeoutMs, deadline, chain, trace] = header;
  const { 13: lane, 14: round, 15: lastFailure, 16: kind } = header;
  const root = header[17] ?? undefined;
  const hasStarted = header[18] ?? undefined;
  const waitMs = header[19] ?? undefined;
  const isValid =
    REQUEST_KINDS.includes(kind) &&
    Array.isArray(chain) &&
    [entity, method, caller, slot, root ?? ''].every((text) => typeof text === 'string') &&
    [id, seq, floor, epoch, timeoutMs, deadline, lane, round, waitMs ?? 0].every(Number.isFinite);
  if (!isValid) throw new SyntaxError('malformed request');
  const request = {
    kind,
    entity,
    method,
    caller,
    slot,
    seq,
    floor,
    epoch,
    timeoutMs,
    deadline,
    chain,
    payload,
    trace,
    lane,
    round,
    lastFailure,
    root,
    hasStarted,
    waitMs,
    hasEffects: header[20] === true,
  };
  return [id as number, request as Request];
}

export function encodeReply(id: number, { kind, payload, isSaved, hasEffects, isBusy }: Reply): string {
  const flags = `${isSaved === true ? 1 : 0},${hasEffects === true ? 1 : 0},${isBusy === true ? 1 : 0}`;
  return `[${id},"${kind}",${flags}]\t${payload.replaceAll('\n', ' ')}`;
}

/** Throws if the line is malformed. */
export function decodeReply(line: string): [id: number, reply: Reply] {
  const [[id, kind, saved, effects, busy], payload] = split(line);
  if (!REPLY_KINDS.includes(kind as never)) throw new SyntaxError('malformed reply');
  const reply = { kind, payload, isSaved: saved === 1, hasEffects: effects === 1, isBusy: busy === 1 };
  return [id as number, reply as Reply];
}

function split(line: string): [header: unknown[], payload: string] {
  const tab = line.indexOf('\t');
  return [JSON.parse(line.slice(0, tab)) as unknown[], line.slice(tab + 1)];
}

export function classOf(entity: string): string {
  return entity.slice(0, entity.indexOf('/'));
}

/** Returns the key in an entity ID. Class names do not contain slashes. */
export function keyOf(entity: string): string {
  return entity.slice(entity.indexOf('/') + 1);
}
