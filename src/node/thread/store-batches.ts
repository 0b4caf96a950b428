/**
 * The messages that carry store traffic between the application's thread and the node's. Each holds everything that
 * one side has produced in a turn. Operations, results and events are encoded into one buffer, because cloning their
 * many small arrays takes several times as long. The rare other values are cloned.
 */
import { ByteReader, ByteWriter } from '../../base/bytes.ts';
import type { ClusterId } from '../../model/ids.ts';
import type { KeyValue, KvEvent } from '../../model/kv/kv.ts';
import type { StoreRequest, StoreResponse, WatchOutcome, WatchRequest } from '../../model/kv/store-request.ts';
import { leasesFlag, readKvs, readResponse, writeKvs, writeResponse } from '../../wire/kv/reply.ts';
import { readStoreOperation, writeStoreOperation } from '../../wire/kv/store-operation.ts';
import { withCompactBytes } from './compact-bytes.ts';
import type { SubmitOptions } from '../../api/direct-store.ts';
import type { ListDelivery } from '../../model/kv/item-list.ts';
import { readWriteIds, writeWriteIds } from '../../wire/kv/request.ts';
import { readMutation, readQuery, writeMutation, writeQuery } from '../../wire/kv/operation.ts';
import { readSessionMark } from '../../wire/kv/batch.ts';

export type ToStore =
  | ({ readonly kind: 'request'; readonly request: StoreRequest } & SubmitOptions)
  | ({ readonly kind: 'watch' } & WatchRequest)
  /** Closes a watch, or stops a large read. */
  | { readonly kind: 'cancel' }
  /** The application has handled events of this weight, and has run its timers since. */
  | { readonly kind: 'handled'; readonly weight: number };

export type FromStore =
  | StoreResponse
  /** With `isPartial`, the events continue in the watch's next value. */
  | (WatchOutcome & { readonly isPartial?: boolean })
  /** Part of a large response (`response-chunks.ts`), which `assembled` completes. */
  | { readonly kind: 'chunk'; readonly chunk: Uint8Array }
  | { readonly kind: 'assembled' };

export interface Batch<Value> {
  /** For each value, the ID of its request or watch, its format, and its encoding unless it is cloned. */
  readonly bytes: Uint8Array;
  readonly cloned: readonly Value[];
}

export type StoreOutput = Batch<FromStore> & { readonly cluster: ClusterId | undefined };

/** The weight of the watch events that may be in flight. More would delay the renewals of the application's leases. */
export const WINDOW_WEIGHT = 2_048;
const BYTES_PER_WEIGHT = 1_024;

export function weightOf({ kv, prev }: KvEvent): number {
  return 1 + Math.floor((kv.key.length + kv.value.length + (prev?.value.length ?? 0)) / BYTES_PER_WEIGHT);
}

const CLONED = 0;
const REQUEST = 1;
const RESPONSE = 2;
const EVENTS = 3;

type KeyRequest = Extract<StoreRequest, { kind: 'store' | 'read' | 'mutate' }>;
const KEY_REQUESTS: readonly StoreRequest['kind'][] = ['store', 'read', 'mutate'];
/** The node applies its limits later, as it does for any other client. */
const NO_LIMITS = { parts: Number.POSITIVE_INFINITY, valueBytes: Number.POSITIVE_INFINITY };
const DELIVERIES: readonly (ListDelivery | undefined)[] = [undefined, 'streamed', 'transferred'];

/** Collects values until the current callback and its promise jobs have run, and then sends them. */
export class BatchWriter<Value extends ToStore | FromStore> {
  readonly #send: (batch: Batch<Value>) => void;
  #open: { readonly out: ByteWriter; readonly cloned: Value[] } | undefined;

  constructor(send: (batch: Batch<Value>) => void) {
    this.#send = send;
  }

  /** Throws if the value cannot be encoded, which leaves the batch unchanged. */
  add(id: number, value: Value): void {
    if (this.#open === undefined) process.nextTick(() => this.flush());
    this.#open ??= { out: new ByteWriter(1_024), cloned: [] };
    const { out, cloned } = this.#open;
    const { size } = out;
    try {
      if (write(out.varint(id), value)) return;
    } catch (error) {
      out.truncate(size);
      throw error;
    }
    out.u8(CLONED);
    cloned.push(withCompactBytes(value) as Value);
  }

  flush(): void {
    const open = this.#open;
    this.#open = undefined;
    if (open !== undefined) this.#send({ bytes: open.out.finish(), cloned: open.cloned });
  }
}

/** Returns false if the value has no encoding. */
function write(out: ByteWriter, value: ToStore | FromStore): boolean {
  if (value.kind === 'request' && KEY_REQUESTS.includes(value.request.kind)) {
    out
      .u8(REQUEST)
      .u8(DELIVERIES.indexOf(value.delivery))
      .f64(value.leaderWaitMs ?? Number.POSITIVE_INFINITY);
    writeRequest(out, value.request as KeyRequest);
  } else if (value.kind === 'done') writeResponse(out.u8(RESPONSE), value);
  else if (value.kind === 'events') {
    out
      .u8(EVENTS)
      .varint(value.revision)
      .bool(value.isPartial === true)
      .varint(value.events.length);
    for (const { kind, kv, prev } of value.events) {
      const kvs = prev === undefined ? [kv] : [kv, prev];
      writeKvs(out.bool(kind === 'put').bool(leasesFlag(kvs) > 0), kvs);
    }
  } else return false;
  return true;
}

function writeRequest(out: ByteWriter, request: KeyRequest): void {
  out.u8(KEY_REQUESTS.indexOf(request.kind));
  if (request.kind === 'read') return writeQuery(out.bool(request.consistency === 'stale'), request.query);
  if (request.kind === 'store')
    return writeStoreOperation(
      out.bool(request.consistency === 'stale').bool(request.mayRegress === true),
      request.operation,
    );
  const { mutation, session: mark } = request;
  writeMutation(out, mutation);
  out.bool(mark !== undefined);
  if (mark) writeWriteIds(out.varint(mark.session).varint(mark.seq).varint(mark.ackedBelow), mark.after ?? []);
}

function readRequest(reader: ByteReader): KeyRequest {
  const kind = KEY_REQUESTS[reader.u8()];
  if (kind === 'mutate') {
    const mutation = readMutation(reader, NO_LIMITS);
    return {
      kind,
      mutation,
      session: reader.bool() ? { ...readSessionMark(reader), after: readWriteIds(reader) } : undefined,
    };
  }
  const consistency = reader.bool() ? 'stale' : 'linearizable';
  if (kind === 'read') return { kind, consistency, query: readQuery(reader) };
  const regress = reader.bool() && ({ mayRegress: true } as const);
  return { kind: 'store', consistency, ...regress, operation: readStoreOperation(reader, 0, NO_LIMITS.parts) };
}

/** The bytes of the values are views into the batch. */
export function readBatch<Value>({ bytes, cloned }: Batch<Value>, onValue: (id: number, value: Value) => void): void {
  let next = 0;
  for (const reader = new ByteReader(bytes); reader.left > 0;) {
    const id = reader.varint();
    const format = reader.u8();
    onValue(id, (format === CLONED ? cloned[next++] : read(reader, format)) as Value);
  }
}

function read(reader: ByteReader, format: number): ToStore | FromStore {
  if (format === RESPONSE) return readResponse(reader) as StoreResponse;
  if (format === REQUEST)
    return {
      kind: 'request',
      delivery: DELIVERIES[reader.u8()],
      leaderWaitMs: reader.f64(),
      request: readRequest(reader),
    };
  const revision = reader.varint();
  const isPartial = reader.bool();
  const events: KvEvent[] = [];
  for (let left = reader.varint(); left > 0; left--) {
    const kind = reader.bool() ? 'put' : 'delete';
    const [kv, prev] = readKvs(reader, reader.bool()) as [KeyValue, KeyValue?];
    events.push(prev === undefined ? { kind, kv } : { kind, kv, prev });
  }
  return { kind: 'events', revision, events, isPartial };
}
