/**
 * Implements the funk.v1 methods for tasks. No error quotes a key or a config, because the event history records the
 * errors of commands, and is shown to users who may not read those.
 */
import { sleep } from '../../../api/abortable.ts';
import { decide, needsChecks } from '../../../api/access/access-control.ts';
import { toAccessError } from '../../../api/access/access-errors.ts';
import { RefusedError } from '../../../api/handle-errors.ts';
import { under } from '../../../api/recipe-survey.ts';
import { PAUSE_TIMEOUT_MS, TaskEditor } from '../../../api/task-editor.ts';
import * as store from '../../../api/task-store.ts';
import {
  countStoredTasks,
  type Declaration,
  findDeclarations,
  findPossibleRunners,
  findSetsInStore,
} from '../../../api/task-survey.ts';
import { timersOf } from '../../../api/timers-of.ts';
import { decodeValue, EncodingError, encodeValue } from '../../../api/value-codec.ts';
import { InvalidArgumentError, oneOf } from '../../../base/arguments.ts';
import type { LocalTasksRequest__Output } from '../../../gen/funk/v1/LocalTasksRequest.ts';
import type { LocalTasksResponse } from '../../../gen/funk/v1/LocalTasksResponse.ts';
import type { TaskChangeResponse } from '../../../gen/funk/v1/TaskChangeResponse.ts';
import type { TaskInfo__Output } from '../../../gen/funk/v1/TaskInfo.ts';
import type { TaskSetsResponse } from '../../../gen/funk/v1/TaskSetsResponse.ts';
import type { TasksRequest__Output } from '../../../gen/funk/v1/TasksRequest.ts';
import type { TasksResponse } from '../../../gen/funk/v1/TasksResponse.ts';
import { remainingMsUntil } from '../../../io/deadlines.ts';
import type { NodeId } from '../../../model/ids.ts';
import type { Refusal } from '../../../model/security/access.ts';
import { TASK_JSON_BYTES_MAX } from '../../../model/workloads/task-requests.ts';
import { TASK_SETS_MAX } from '../../../model/workloads/task-sets.ts';
import type { HandlerContext, UnaryHandler } from '../rpc.ts';
import {
  callApplication,
  PROCESS_TIMEOUT_MS,
  type QueryKind,
  readOwnPages,
  readProcesses,
} from '../tasks/process-pages.ts';
import { kvOf, rangeOf, SetReader } from '../tasks/set-reader.ts';
import type { UnaryCall } from '../unary-call.ts';

type Call = UnaryCall<TasksRequest__Output>;
type Handler<Response> = UnaryHandler<TasksRequest__Output, Response>;

export const listTaskSets: Handler<TaskSetsResponse> = async (context, call) => {
  const declared = findDeclarations(context.handle.view());
  const range = rangeOf(context.handle);
  // Only the call's deadline limits the number of sets.
  const read: typeof range = (query) => {
    call.signal.throwIfAborted();
    return range(query);
  };
  const readers: SetReader[] = [];
  let hiddenSets = 0;
  for (const set of [...new Set([...declared.keys(), ...(await findSetsInStore(read))])].sort()) {
    if (!declared.has(set) && (await countStoredTasks(read, set)).tasks === 0) continue;
    if ((await findRefusal(context, call, set, 'readKeys')) !== undefined) hiddenSets += 1;
    else readers.push(new SetReader(context, call, set, declared.get(set)));
  }
  const setsByNode = new Map<string, string[]>();
  for (const { set, nodes } of readers)
    for (const node of nodes) setsByNode.set(node, [...(setsByNode.get(node) ?? []), set]);
  const results = await readProcesses(context, call, setsByNode, { kind: 'count', query: {} });
  const sets = [];
  for (const reader of readers) {
    call.signal.throwIfAborted();
    const pages = reader.nodes.flatMap((node) => {
      const result = results.get(node);
      return reader.accept(
        node,
        typeof result === 'object' ? result[setsByNode.get(node)?.indexOf(reader.set) ?? -1] : result,
      );
    });
    sets.push(await reader.summarize(pages));
  }
  return { sets, hiddenSets };
};

export const listTasks: Handler<TasksResponse> = async (context, call) => {
  const reader = await openSet(context, call, 'ListTasks', 'readKeys');
  await requireSet(context, reader);
  if (reader.kind === 'numbered' && !/^(0|[1-9]\d*)?$/.test(call.request.key))
    throw new InvalidArgumentError(`the tasks of ${reader.set} are numbered, so a list can start only after a number`);
  return { ...(await reader.list(call.request)), missing: reader.missing };
};

export const getTask: Handler<TasksResponse> = async (context, call) => {
  const reader = await openSet(context, call, 'GetTask', 'readKeys');
  const task = await requireTask(context, reader, call.request.key);
  const [config, state] = await Promise.all(
    (['config', 'state'] as const).map((part) => kvOf(context.handle).get(store.partKey(reader.set, part, task.key))),
  );
  const values = { configJson: config?.text ?? '', stateJson: state?.text ?? '' };
  const revisions = { configRevision: config?.modRevision ?? 0, stateRevision: state?.modRevision ?? 0 };
  return { tasks: [{ ...task, ...values, ...revisions }], missing: reader.missing };
};

/** A restart waits for about a second for the aborted run to return. */
const RETURN_CHECKS = 10;
const RETURN_CHECK_MS = 100;

export const restartTask: Handler<TaskChangeResponse> = async (context, call) => {
  const { handle, forwarder, protos } = context;
  const reader = await openSet(context, call, 'RestartTask', 'writeKeys');
  const { set, key } = call.request;
  const { nodeId = handle.view().id, status } = call.hops > 0 ? {} : await requireTask(context, reader, key);
  if (status === 'paused') throw new RefusedError('the task is paused: resume it instead');
  if (nodeId === '') throw new RefusedError(`no process runs the task${describeMissing(reader)}`);
  const to = { node: nodeId as NodeId, boundMs: PROCESS_TIMEOUT_MS };
  if (nodeId !== handle.view().id)
    return await forwarder.forwardTo(call, to, protos.operations.RestartTask, call.request);
  const [row] = (await callApplication(context, set, { kind: 'restart', key }))?.rows ?? [];
  if (row === undefined || row.status === 'elsewhere' || row.status === 'paused')
    throw new RefusedError('the task has just stopped or moved, so it was not restarted');
  for (let tries = 0; tries < RETURN_CHECKS; tries++) {
    const [current] = (await callApplication(context, set, { kind: 'show', key }))?.rows ?? [];
    if (current === undefined || current.token === 0 || current.status === 'running') return { changed: true };
    await sleep(RETURN_CHECK_MS);
  }
  return {
    changed: true,
    note: 'its run has not returned yet. The next one starts when it does, or after releaseTimeout',
  };
};

/** A pause stops waiting this long before the call's deadline, so that the caller learns that it is in effect. */
const RESPONSE_MS = 1_000;

export const pauseTask: Handler<TaskChangeResponse> = async (context, call) => {
  const reader = await openSet(context, call, 'PauseTask', 'writeKeys');
  const key = call.request.key || undefined;
  const changed = !(await requirePauseOrTask(context, reader, key));
  const editor = editorOf(context, reader);
  // A process that does not respond delays each check of the whole set.
  const leftMs = remainingMsUntil(call.deadline) - RESPONSE_MS - (key === undefined ? PROCESS_TIMEOUT_MS : 0);
  const options = { timeoutMs: Math.min(PAUSE_TIMEOUT_MS, leftMs), signal: call.signal };
  const isIdle = (): Promise<boolean> => readerOf(context, call).isIdle();
  if (await (key === undefined ? editor.pauseSet(isIdle, options) : editor.pause(key, options))) return { changed };
  const note = 'a run is still stopping, or its process has not confirmed its end. Pause again to wait longer';
  return { changed, note, isStopping: true };
};

export const resumeTask: Handler<TaskChangeResponse> = async (context, call) => {
  const reader = await openSet(context, call, 'ResumeTask', 'writeKeys');
  const key = call.request.key || undefined;
  await requirePauseOrTask(context, reader, key);
  return { changed: await editorOf(context, reader).resume(key), note: await explainIdle(reader, key) };
};

export const putTask: Handler<TaskChangeResponse> = async (context, call) => {
  const reader = await openSet(context, call, 'PutTask', 'writeKeys');
  const { key, configJson, revision } = call.request;
  if (revision !== undefined) throw new InvalidArgumentError('PutTask takes no revision: use UpdateTask');
  const changed = await storedEditorOf(context, reader, key).put(key, parseValue(configJson, 'config'));
  return { changed, note: await explainIdle(reader, key) };
};

export const updateTask: Handler<TaskChangeResponse> = async (context, call) => {
  const reader = await openSet(context, call, 'UpdateTask', 'writeKeys');
  const { key, configJson, revision } = call.request;
  if (revision === undefined)
    throw new InvalidArgumentError("UpdateTask needs the task's config_revision from GetTask");
  const config = parseValue(configJson, 'config');
  const { changed } = await storedEditorOf(context, reader, key).update(key, () => config, revision);
  return { changed, note: await explainIdle(reader, key) };
};

export const setTaskState: Handler<TaskChangeResponse> = (context, call) => replaceState(context, call, 'SetTaskState');
export const resetTask: Handler<TaskChangeResponse> = (context, call) => replaceState(context, call, 'ResetTask');

async function replaceState(
  context: HandlerContext,
  call: Call,
  method: 'SetTaskState' | 'ResetTask',
): Promise<TaskChangeResponse> {
  const reader = await openSet(context, call, method, 'writeKeys');
  const { key, stateJson, revision } = call.request;
  const state = method === 'ResetTask' ? undefined : parseValue(stateJson, 'state');
  store.taskKey(key, 'key');
  // A state can be changed even if no process has its task, as after the key has left a list.
  const hasState = (await reader.readStore(`state/${key}`)) !== undefined;
  if (!hasState && reader.kind === 'list') await requireTask(context, reader, key);
  else if (!hasState) await requireSet(context, reader);
  await editorOf(context, reader).setState(key, state, revision);
  return { changed: true, note: await explainIdle(reader, key) };
}

export const deleteTask: Handler<TaskChangeResponse> = async (context, call) => {
  const reader = await openSet(context, call, 'DeleteTask', 'writeKeys');
  const { key, revision } = call.request;
  if (revision !== undefined) throw new InvalidArgumentError('DeleteTask takes no revision');
  await requireSet(context, reader);
  const changed = await storedEditorOf(context, reader, key).delete(key);
  const isPaused = (await reader.readStore(`paused/${key}`)) !== undefined;
  return { changed, note: isPaused ? 'its key stays paused until you resume it' : '' };
};

export const readLocalTasks: UnaryHandler<LocalTasksRequest__Output, LocalTasksResponse> = async (context, call) => {
  const { sets, kind, query } = call.request;
  oneOf('count', 'list', 'show')(kind, 'kind');
  if (sets.length > (kind === 'count' ? TASK_SETS_MAX : 1))
    throw new InvalidArgumentError('the request has too many sets');
  for (const set of sets) await authorize(context, call, set, 'ReadLocalTasks', 'readKeys');
  return { pages: await readOwnPages(context, sets, kind as QueryKind, query ?? {}) };
};

type Access = 'readKeys' | 'writeKeys';

async function findRefusal(
  { access }: HandlerContext,
  { caller }: UnaryCall<unknown>,
  set: string,
  kind: Access,
): Promise<Refusal | undefined> {
  const { key, rangeEnd } = under(store.taskPrefix(set));
  return needsChecks(access, caller) ? await decide(access, caller, [{ kind, range: { key, rangeEnd } }]) : undefined;
}

async function authorize(
  context: HandlerContext,
  call: UnaryCall<unknown>,
  set: string,
  method: string,
  kind: Access,
): Promise<void> {
  store.taskSetName(set, 'set');
  const refusal = await findRefusal(context, call, set, kind);
  if (refusal === undefined) return;
  context.access.record(call.caller, `funk.v1.Operations/${method}`, refusal);
  throw toAccessError(refusal);
}

async function openSet(context: HandlerContext, call: Call, method: string, kind: Access): Promise<SetReader> {
  await authorize(context, call, call.request.set, method, kind);
  return readerOf(context, call);
}

function readerOf(context: HandlerContext, call: Call): SetReader {
  const { set } = call.request;
  return new SetReader(context, call, set, findDeclarations(context.handle.view()).get(set));
}

async function requireSet({ handle }: HandlerContext, { set, processes }: SetReader): Promise<void> {
  if (processes === 0 && (await countStoredTasks(rangeOf(handle), set)).tasks === 0)
    throw new RefusedError(`no live process declares a task set named ${set}, and the store has no tasks for it`);
}

async function requireTask(context: HandlerContext, reader: SetReader, key: string): Promise<TaskInfo__Output> {
  await requireSet(context, reader);
  const task = await reader.show(key);
  if (task === undefined)
    throw new RefusedError(`no task with this key was found in ${reader.set}${describeMissing(reader)}`);
  return task;
}

/** Resolves with whether the task or the set is paused. A pause can be ended even if its task no longer exists. */
async function requirePauseOrTask(
  context: HandlerContext,
  reader: SetReader,
  key: string | undefined,
): Promise<boolean> {
  if ((await reader.readStore(key === undefined ? 'paused' : `paused/${key}`)) !== undefined) return true;
  await (key === undefined ? requireSet(context, reader) : requireTask(context, reader, key));
  return false;
}

function describeMissing({ missing: [first] }: SetReader): string {
  return first === undefined ? '' : `, as far as is known without node ${first.nodeId} (${first.reason})`;
}

function editorOf({ handle }: HandlerContext, { set }: SetReader): TaskEditor {
  const declarations = (): Declaration[] => findPossibleRunners(handle.view(), set);
  return new TaskEditor({ kv: kvOf(handle), timers: () => timersOf(handle), declarations }, set);
}

function storedEditorOf(context: HandlerContext, reader: SetReader, key: string): TaskEditor {
  const { set, kind } = reader;
  store.taskKey(key, 'key');
  if (kind === 'stored') return editorOf(context, reader);
  throw new RefusedError(
    `${set} is not a stored set: its ${kind === 'list' ? 'keys come' : 'count comes'} from the application`,
  );
}

async function explainIdle(reader: SetReader, key: string | undefined): Promise<string> {
  if (reader.processes === 0) return `no live process declares the set ${reader.set}, so its tasks do not run yet`;
  if (key === undefined) return '';
  if ((await reader.readStore('paused')) !== undefined) return `the whole set ${reader.set} is paused`;
  return (await reader.readStore(`paused/${key}`)) === undefined ? '' : 'the task is paused';
}

/** Accepts what `GetTask` returns, so that an edit keeps a `Date` or a `Map`. */
function parseValue(json: string, name: 'config' | 'state'): unknown {
  const tooLarge = new InvalidArgumentError(
    `the ${name} is larger than the limit of ${store.TASK_VALUE_BYTES_MAX} bytes`,
  );
  if (Buffer.byteLength(json) > TASK_JSON_BYTES_MAX) throw tooLarge;
  let value: unknown;
  try {
    value = decodeValue(JSON.stringify(JSON.parse(json)));
    encodeValue(value, name, store.TASK_VALUE_BYTES_MAX);
  } catch (error) {
    if (error instanceof EncodingError && error.reason === 'size') throw tooLarge;
    throw new InvalidArgumentError(
      `the ${name} must be JSON, such as {"url":"https://example.com"} or "text", and not deeply nested`,
    );
  }
  const numbers = json.replace(/"(?:[^"\\]|\\.)*"/g, '').match(/\d[\d.e+-]*/gi) ?? [];
  if (numbers.some((text) => !Number.isFinite(Number(text)) || (/^\d+$/.test(text) && String(Number(text)) !== text)))
    throw new InvalidArgumentError(`the ${name} has a number that JavaScript cannot represent: put it in quotes`);
  return value;
}
