/** Executes operators' requests. Reads go straight to the store, so they run no application code. */
import { InvalidArgumentError } from '../base/arguments.ts';
import {
  ENTITY_LIST_MAX,
  type EntityPage,
  type EntityRecord,
  type EntityRequest,
} from '../model/workloads/entity-requests.ts';
import type { Caller } from './caller.ts';
import { classOf, keyOf } from './calls/messages.ts';
import type { CallContext } from './calls/outgoing-call.ts';
import type { MethodRun } from './hosting/method-run.ts';
import { checkClassName, checkKey } from './options.ts';
import type { Due, Row } from './store/store.ts';
import { readMeta } from './store/stored-entity.ts';

/** This many rows of the maximum size fit in one response from the cluster's store. */
const PAGE_SIZE = 40;

export interface OperationContext extends CallContext {
  readonly caller: Caller;
}

/** Resolves with the entities that were found or deleted. `run` is the method that makes the request. */
export async function operate(runtime: OperationContext, request: EntityRequest, run?: MethodRun): Promise<EntityPage> {
  checkRequest(request);
  runtime.caller.checkOpen();
  // Only an admitted node is known to have the right store.
  if (request.kind !== 'delete' && !runtime.admission.isAdmitted)
    return (await send(runtime, 'inspect', 'entities/', request)) as EntityPage;
  if (request.kind === 'list') return await list(runtime, request);
  if (request.kind === 'failingAlarms') return await listFailingAlarms(runtime, request);
  const entity = `${request.className}/${request.key}`;
  if (request.kind === 'delete') {
    const hasExisted = (await send(runtime, 'delete', entity, [], run)) === true;
    return { records: hasExisted ? [toRecord(runtime, entity, undefined)] : [] };
  }
  const row = await runtime.store.read(entity);
  return { records: row?.state ? [{ ...toRecord(runtime, entity, row), stateJson: row.state }] : [] };
}

function isValidLimit(limit: number): boolean {
  return Number.isInteger(limit) && limit >= 1 && limit <= ENTITY_LIST_MAX;
}

function checkRequest(request: EntityRequest): void {
  if ('limit' in request && !isValidLimit(request.limit))
    throw new InvalidArgumentError(`limit must be a whole number from 1 to ${ENTITY_LIST_MAX}`);
  if ('className' in request) checkClassName(request.className);
  if ('key' in request) checkKey(request.key);
  if (request.kind === 'list' && request.after !== '') checkKey(request.after);
}

async function send(
  runtime: OperationContext,
  kind: 'inspect' | 'delete',
  entity: string,
  body: object,
  run?: MethodRun,
): Promise<unknown> {
  const result = await runtime.caller.call({ kind, entity, method: kind, payload: JSON.stringify(body) }, {}, run);
  return JSON.parse(result);
}

async function list(
  runtime: OperationContext,
  { className, after, limit }: Extract<EntityRequest, { kind: 'list' }>,
): Promise<EntityPage> {
  const store = runtime.database ?? runtime.clusterStore;
  const records: EntityRecord[] = [];
  for (let last = after; records.length < limit;) {
    const page = await store.list(className, last, PAGE_SIZE);
    for (const [entity, row] of page) {
      if (row.state !== '') records.push(toRecord(runtime, entity, row));
      last = keyOf(entity);
    }
    if (page.length < PAGE_SIZE) break;
  }
  return { records: records.slice(0, limit), next: records[limit - 1]?.key };
}

/** An alarm that fails stays due, so only the overdue rows need to be read. */
async function listFailingAlarms(
  runtime: OperationContext,
  { after = '', limit }: Extract<EntityRequest, { kind: 'failingAlarms' }>,
): Promise<EntityPage> {
  const { store } = runtime;
  const now = Math.ceil(runtime.wall());
  const records: EntityRecord[] = [];
  for (let last = after === '' ? undefined : parsePosition(after); ;) {
    const page = await store.due(now, last, PAGE_SIZE);
    const rows = await Promise.all(page.map(({ entity }) => store.read(entity)));
    for (const [at, { dueAt, entity }] of page.entries()) {
      const record = toRecord(runtime, entity, rows[at]);
      if (record.alarmFailures > 0) records.push(record);
      if (records.length === limit) return { records, next: `${dueAt}/${entity}` };
    }
    if (page.length < PAGE_SIZE) return { records };
    last = page.at(-1);
  }
}

function parsePosition(text: string): Due {
  const [, dueAt, entity] = /^(\d{1,16})\/([^\0]+)$/.exec(text) ?? [];
  if (entity === undefined) throw new InvalidArgumentError('the key must be the next_key of an earlier response');
  return { dueAt: Number(dueAt), entity };
}

function toRecord({ placement }: OperationContext, entity: string, row: Row | undefined): EntityRecord {
  const meta = row && readMeta(row);
  return {
    className: classOf(entity),
    key: keyOf(entity),
    owner: placement.placeOf(entity)?.owner ?? '',
    stateBytes: Buffer.byteLength(row?.state ?? ''),
    stateJson: '',
    alarmAtMs: meta?.alarm === undefined ? 0 : Math.max(1, meta.alarm[0]),
    alarmFailures: meta?.attempts?.failures ?? 0,
    alarmError: meta?.attempts?.error ?? '',
  };
}
