/** Reads what each process knows about its task sets. */
import { withTimeLimit } from '../../../api/abortable.ts';
import { OutcomeUnknownError } from '../../../api/handle-errors.ts';
import { isExpectedError } from '../../../api/management/status.ts';
import type { LocalTaskPage__Output } from '../../../gen/funk/v1/LocalTaskPage.ts';
import type { TasksRequest } from '../../../gen/funk/v1/TasksRequest.ts';
import type { NodeId } from '../../../model/ids.ts';
import { errorMessage } from '../../../model/text/error-text.ts';
import { TASK_LIST_MAX, type TaskPage, type TaskRequest } from '../../../model/workloads/task-requests.ts';
import type { HandlerContext } from '../rpc.ts';
import type { UnaryCall } from '../unary-call.ts';

/** An application has less time than its node, so that the node can report a blocked event loop. */
const APPLICATION_TIMEOUT_MS = 1_500;
export const PROCESS_TIMEOUT_MS = 2_500;
const CONCURRENCY = 32;
const NO_TOTALS = { tasks: 0, running: 0, failing: 0, paused: 0, digest: 0 } as const;
/** Only `GetTask` sets these fields. */
export const NO_VALUES = { configJson: '', stateJson: '', configRevision: 0, stateRevision: 0 } as const;

export type ProcessPage = LocalTaskPage__Output;
export type QueryKind = 'count' | 'list' | 'show';

/** Passes a request to this node's application. */
export async function callApplication(
  { manageWorkload }: HandlerContext,
  set: string,
  request: TaskRequest,
): Promise<TaskPage | undefined> {
  if (manageWorkload === undefined) return undefined;
  const abandon = new AbortController();
  const response = manageWorkload({ kind: 'tasks', name: set, request }, abandon.signal);
  const { tasks } = await withTimeLimit(response, APPLICATION_TIMEOUT_MS, () => {
    abandon.abort();
    return new OutcomeUnknownError("the application's event loop is blocked");
  });
  return tasks;
}

export function readOwnPages(
  context: HandlerContext,
  sets: readonly string[],
  kind: QueryKind,
  { key = '', limit, onlyFailing = false, search = '' }: TasksRequest,
): Promise<ProcessPage[]> {
  const list = { after: key || undefined, limit: pageLimit(limit), onlyFailing, search };
  const request: TaskRequest = kind === 'list' ? { kind, ...list } : { kind, key, search };
  const own = { nodeId: context.handle.view().id, ...NO_VALUES };
  return Promise.all(
    sets.map(async (set) => {
      const page = await callApplication(context, set, request);
      const { rows = [], more = false, totals = NO_TOTALS } = page ?? {};
      return { isStarted: page !== undefined, rows: rows.map((row) => ({ ...row, ...own })), more, ...totals };
    }),
  );
}

export function pageLimit(limit: number | undefined): number {
  return Math.min(limit || TASK_LIST_MAX, TASK_LIST_MAX);
}

/** Queries each node for its sets, all within one deadline. A node that fails has the reason in place of its pages. */
export async function readProcesses(
  context: HandlerContext,
  call: UnaryCall<unknown>,
  setsByNode: ReadonlyMap<string, string[]>,
  { kind, query }: { readonly kind: QueryKind; readonly query: TasksRequest },
): Promise<Map<string, readonly ProcessPage[] | string>> {
  const { handle, forwarder, protos } = context;
  const results = new Map<string, readonly ProcessPage[] | string>();
  const deadline = performance.now() + PROCESS_TIMEOUT_MS;
  const read = async (node: string, sets: string[]): Promise<readonly ProcessPage[]> => {
    if (node === handle.view().id) return await readOwnPages(context, sets, kind, query);
    const to = { node: node as NodeId, boundMs: Math.max(1, deadline - performance.now()) };
    return (await forwarder.forwardTo(call, to, protos.operations.ReadLocalTasks, { sets, kind, query })).pages;
  };
  const waiting = setsByNode.entries();
  const work = async (): Promise<void> => {
    for (const [node, sets] of waiting) results.set(node, await read(node, sets).catch(explainFailure));
  };
  await Promise.all(Array.from({ length: Math.min(CONCURRENCY, setsByNode.size) }, work));
  call.signal.throwIfAborted();
  return results;
}

function explainFailure(error: unknown): string {
  if (!isExpectedError(error)) throw error;
  return errorMessage(error);
}
