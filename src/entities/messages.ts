/** The requests and replies that nodes exchange for entities. Each is one line: a JSON header, a tab and a payload. */

/** The limit for the encoded arguments of a call, and for its result. */
export const PAYLOAD_BYTES_MAX: number = 1024 * 1024;

/** Identifies a call across its retries. `receipts.ts` explains the fields. */
export interface CallId {
  readonly caller: string;
  readonly slot: string;
  readonly seq: number;
  readonly floor: number;
}

export interface Request extends CallId {
  /**
   * `alarm` runs the entity's alarm if it is due. `probe` asks whether the entity is waiting, directly or through other
   * entities, for one of the runs in `chain`.
   */
  readonly kind: 'call' | 'alarm' | 'probe';
  /** The entity's class name and key, separated by a slash. */
  readonly entity: string;
  readonly method: string;
  /** The encoded arguments. For a probe, these are the entities that it has visited. */
  readonly payload: string;
  /** The epoch of the entity's shard in the sender's map. No other ownership may execute the request. */
  readonly epoch: number;
  readonly timeoutMs: number;
  /** The deadline in Unix milliseconds, on the clock of the first caller. */
  readonly deadline: number;
  /** The IDs of the method runs that are waiting for this call. */
  readonly chain: readonly string[];
  readonly trace: Readonly<Record<string, string>> | undefined;
}

export interface Reply {
  /**
   * - `result` and `error` are the outcome of the call, whichever attempt produced it.
   * - `refused` is an error for this attempt only. An earlier attempt may still have taken effect.
   * - `retry` means that this attempt had no effect, and `unknown` that it may have. Their payload is the reason.
   */
  readonly kind: 'result' | 'error' | 'refused' | 'retry' | 'unknown';
  readonly payload: string;
}

const REQUEST_KINDS: readonly unknown[] = ['call', 'alarm', 'probe'];
const REPLY_KINDS: readonly unknown[] = ['result', 'error', 'refused', 'retry', 'unknown'];

export function encodeRequest(id: number, request: Request): string {
  const { kind, entity, method, caller, slot, seq, floor, epoch, timeoutMs, deadline, chain, trace } = request;
  const header = [id, kind, entity, method, caller, slot, seq, floor, epoch, timeoutMs, deadline, chain, trace];
  return `${JSON.stringify(header)}\t${request.payload}`;
}

/** Throws if the line is malformed. */
export function decodeRequest(line: string): [id: number, Request] {
  const [header, payload] = split(line);
  const [id, kind, entity, method, caller, slot, seq, floor, epoch, timeoutMs, deadline, chain, trace] = header;
  const isValid =
    REQUEST_KINDS.includes(kind) &&
    Array.isArray(chain) &&
    [entity, method, caller, slot].every((text) => typeof text === 'string') &&
    [id, seq, floor, epoch, timeoutMs, deadline].every(Number.isFinite);
  if (!isValid) throw new SyntaxError('malformed request');
  const request = { kind, entity, method, caller, slot, seq, floor, epoch, timeoutMs, deadline, chain, payload, trace };
  return [id as number, request as Request];
}

export function encodeReply(id: number, { kind, payload }: Reply): string {
  return `[${id},"${kind}"]\t${payload.replaceAll('\n', ' ')}`;
}

/** Throws if the line is malformed. */
export function decodeReply(line: string): [id: number, Reply] {
  const [[id, kind], payload] = split(line);
  if (!REPLY_KINDS.includes(kind)) throw new SyntaxError('malformed reply');
  return [id as number, { kind, payload } as Reply];
}

function split(line: string): [header: unknown[], payload: string] {
  const tab = line.indexOf('\t');
  return [JSON.parse(line.slice(0, tab)) as unknown[], line.slice(tab + 1)];
}

/** Returns the key in an entity ID. Class names do not contain slashes. */
export function keyOf(entity: string): string {
  return entity.slice(entity.indexOf('/') + 1);
}
