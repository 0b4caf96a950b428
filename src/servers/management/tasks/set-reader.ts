/** Combines what the processes and the store know about one task set, for one call. */
import { KvClient, sendThroughHandle } from '../../../api/kv/kv-client.ts';
import type { NodeHandle } from '../../../api/node-handle.ts';
import type { ReadRange } from '../../../api/recipe-survey.ts';
import { taskPrefix } from '../../../api/task-store.ts';
import { countStoredTasks, type Declaration, isSetPaused } from '../../../api/task-survey.ts';
import type { MissingProcess__Output } from '../../../gen/funk/v1/MissingProcess.ts';
import type { TaskInfo__Output } from '../../../gen/funk/v1/TaskInfo.ts';
import type { TaskSetSummary__Output } from '../../../gen/funk/v1/TaskSetSummary.ts';
import type { TasksRequest } from '../../../gen/funk/v1/TasksRequest.ts';
import { TASK_LIST_MAX } from '../../../model/workloads/task-requests.ts';
import type { HandlerContext } from '../rpc.ts';
import type { UnaryCall } from '../unary-call.ts';
import { NO_VALUES, pageLimit, type ProcessPage, type QueryKind, readProcesses } from './process-pages.ts';

/** A call starts no further page after this long, which leaves it time for one that times out. */
const SCAN_MS = 4_000;
/** If several processes report a task, as during a move, the first of these wins. */
const STATUS_ORDER: readonly string[] = ['running', 'stalled', 'stopping', 'restarting', 'paused', 'elsewhere'];
const NO_RUN = { nodeId: '', shard: -1, isFailing: false, restarts: 0, lastError: '', token: 0, runningMs: 0 };

type Row = TaskInfo__Output;
type Counts = Pick<TaskSetSummary__Output, 'tasks' | 'running' | 'failing' | 'paused' | 'nowhere' | 'unknown'>;

/** `nextKey` is empty at the end of the list. */
interface Page {
  readonly tasks: Row[];
  readonly nextKey: string;
}

interface CountedPage extends Page {
  readonly count?: number;
}

const kvClients: WeakMap<NodeHandle, KvClient> = new WeakMap();

/** Returns a client that uses the store without any checks. The caller must already be authorized. */
export function kvOf(handle: NodeHandle): KvClient {
  return kvClients.getOrInsertComputed(handle, () => new KvClient(sendThroughHandle(() => handle)));
}

export function rangeOf(handle: NodeHandle): ReadRange {
  return ({ key, rangeEnd, limit, countOnly }) =>
    kvOf(handle).range({ key, end: rangeEnd }, { limit: countOnly ? 1 : limit, keysOnly: true });
}

export class SetReader {
  readonly set: string;
  readonly kind: 'numbered' | 'list' | 'stored';
  readonly processes: number;
  /** The processes that have failed to respond. They are not queried again. */
  readonly missing: MissingProcess__Output[] = [];
  #nodes: string[];
  readonly #context: HandlerContext;
  readonly #call: UnaryCall<unknown>;
  readonly #scanUntil: number = performance.now() + SCAN_MS;

  constructor(context: HandlerContext, call: UnaryCall<unknown>, set: string, declared: readonly Declaration[] = []) {
    this.#context = context;
    this.#call = call;
    this.set = set;
    this.processes = declared.length;
    this.#nodes = declared.map(({ node }) => node);
    const named = declared.filter(({ count }) => count === undefined);
    const isStored = declared.length === 0 || named.some((one) => one.isStored);
    this.kind = isStored ? 'stored' : named.length > 0 ? 'list' : 'numbered';
    for (const { node, count } of declared)
      if (count !== undefined && named.length > 0) this.#drop(node, 'it declares a numbered set with the same name');
  }

  get nodes(): readonly string[] {
    return this.#nodes;
  }

  /** Returns the page in a node's result, or records why there is none. */
  accept(node: string, result: ProcessPage | string | undefined): ProcessPage[] {
    if (typeof result === 'object' && result.isStarted) return [result];
    this.#drop(node, typeof result === 'string' ? result : 'the set is starting or stopping there');
    return [];
  }

  /** Returns the value of one of the set's keys in the store. */
  async readStore(name: string): Promise<string | undefined> {
    return (await kvOf(this.#context.handle).get(taskPrefix(this.set) + name))?.text;
  }

  async show(key: string): Promise<Row | undefined> {
    const [row] = this.#merge(await this.#read('show', { key }));
    if (row !== undefined || this.kind !== 'stored' || (await this.readStore(`config/${key}`)) === undefined)
      return row;
    const marks = await Promise.all([this.readStore('paused'), this.readStore(`paused/${key}`)]);
    return this.#storedRow(key, marks.includes(''));
  }

  /** `count` is the number of matches on all pages. It is absent unless it is requested and can be found in time. */
  async list({ key = '', limit, onlyFailing = false, search = '', withCount }: TasksRequest): Promise<CountedPage> {
    const counts = onlyFailing || withCount ? this.#add(await this.#read('count', { search })) : undefined;
    // No process knows that a task runs nowhere, so finding one takes all of their lists.
    const needsAll = onlyFailing && (counts?.nowhere ?? 1) > 0;
    const wanted = pageLimit(limit);
    const query = { search, ...(needsAll || this.#nodes.length === 0 ? {} : { onlyFailing, limit: wanted }) };
    const matches = (row: Row): boolean =>
      row.key.includes(search) && (!onlyFailing || row.isFailing || row.status === 'nowhere');
    const tasks: Row[] = [];
    const nextKey = await this.#scan({ ...query, key }, (rows) => tasks.push(...rows.filter(matches)) < wanted);
    const page =
      tasks.length > wanted
        ? { tasks: tasks.slice(0, wanted), nextKey: (tasks[wanted - 1] as Row).key }
        : { tasks, nextKey };
    if (!withCount) return page;
    if (key === '' && nextKey === '') return { ...page, count: tasks.length };
    if (counts !== undefined) return { ...page, count: onlyFailing ? counts.failing + counts.nowhere : counts.tasks };
    if (performance.now() >= this.#scanUntil) return page;
    let count = 0;
    const unread = await this.#scan({ search, key: '' }, (rows) => {
      count += rows.filter(matches).length;
      return true;
    });
    return unread === '' ? { ...page, count } : page;
  }

  /** Returns true if every process knows that all tasks are paused, and has no run left. */
  async isIdle(): Promise<boolean> {
    const pages = await this.#read('count', {});
    const isComplete = pages.length > 0 && this.missing.length === 0;
    return isComplete && pages.every((page) => page.paused === page.tasks && page.unfinishedRuns === 0);
  }

  /** `pages` are the processes' counts. */
  async summarize(pages: readonly ProcessPage[]): Promise<TaskSetSummary__Output> {
    const read = rangeOf(this.#context.handle);
    const [isPaused, stored] = await Promise.all([
      isSetPaused(read, this.set),
      pages.length === 0 ? countStoredTasks(read, this.set) : undefined,
    ]);
    const sources = stored === undefined ? pages : [{ ...stored, running: 0, failing: 0, digest: 0 }];
    const counts = this.#add(sources) ?? (await this.#countByKey(Math.max(...pages.map(({ tasks }) => tasks))));
    return { name: this.set, kind: this.kind, processes: this.processes, ...counts, isPaused, missing: this.missing };
  }

  #drop(nodeId: string, reason: string): void {
    this.#nodes = this.#nodes.filter((node) => node !== nodeId);
    this.missing.push({ nodeId, reason });
  }

  /** The status of a task that none of the responding processes runs. */
  get #unclaimed(): 'nowhere' | 'unknown' {
    return this.missing.length === 0 ? 'nowhere' : 'unknown';
  }

  /** Returns undefined if there are no pages, or if their keys differ other than in the count of a numbered set. */
  #add(pages: readonly Pick<ProcessPage, 'tasks' | 'running' | 'failing' | 'paused' | 'digest'>[]): Counts | undefined {
    const [largest] = pages.toSorted((a, b) => b.tasks - a.tasks);
    if (largest === undefined || pages.some(({ tasks, digest }) => tasks > 0 && digest !== largest.digest))
      return undefined;
    const sum = (field: 'running' | 'failing'): number => pages.reduce((total, page) => total + page[field], 0);
    const { tasks, paused } = largest;
    const failing = Math.min(sum('failing'), tasks - paused);
    // A task that moves can be counted twice.
    const running = Math.min(sum('running'), tasks - paused - failing);
    const rest = tasks - paused - failing - running;
    return { tasks, running, failing, paused, nowhere: 0, unknown: 0, [this.#unclaimed]: rest };
  }

  async #countByKey(atLeast: number): Promise<Counts> {
    const counts = { tasks: 0, running: 0, failing: 0, paused: 0, nowhere: 0, unknown: 0 };
    const key = await this.#scan({ key: '' }, (rows) => {
      for (const { status, nodeId, isFailing } of rows)
        counts[nodeId === '' ? (status as keyof Counts) : isFailing ? 'failing' : 'running'] += 1;
      counts.tasks += rows.length;
      return true;
    });
    const unread = key === '' ? 0 : Math.max(1, atLeast - counts.tasks);
    return { ...counts, tasks: counts.tasks + unread, unknown: counts.unknown + unread };
  }

  /** Reads pages until `visit` returns false or time runs out. Returns the key after which the list continues. */
  async #scan(query: TasksRequest, visit: (rows: readonly Row[]) => boolean): Promise<string> {
    for (let { key } = query; ;) {
      const { tasks, nextKey } = await this.#readPage({ ...query, key: key ?? '' });
      if (!visit(tasks) || nextKey === '' || performance.now() >= this.#scanUntil) return nextKey;
      key = nextKey;
    }
  }

  async #read(kind: QueryKind, query: TasksRequest): Promise<ProcessPage[]> {
    const targets = new Map(this.#nodes.map((node) => [node, [this.set]]));
    const results = await readProcesses(this.#context, this.#call, targets, { kind, query });
    return [...results].flatMap(([node, pages]) => this.accept(node, typeof pages === 'string' ? pages : pages[0]));
  }

  async #readPage(query: TasksRequest): Promise<Page> {
    const pages = await this.#read('list', query);
    if (pages.length === 0 && this.kind === 'stored') return await this.#readStoredPage(query.key ?? '');
    // Beyond the end of the shortest page, that process has not reported its tasks yet.
    const [end] = pages.flatMap(({ rows, more }) => (more ? rows.slice(-1) : [])).sort(this.#byKey);
    const tasks = this.#merge(pages).filter((row) => end === undefined || this.#byKey(row, end) <= 0);
    return { tasks, nextKey: end?.key ?? '' };
  }

  readonly #byKey = ({ key: a }: Row, { key: b }: Row): number =>
    this.kind === 'numbered' ? Number(a) - Number(b) : a < b ? -1 : Number(a > b);

  #merge(pages: readonly ProcessPage[]): Row[] {
    const best = new Map<string, Row>();
    for (const row of pages.flatMap(({ rows }) => rows)) {
      const other = best.get(row.key);
      if (other === undefined || STATUS_ORDER.indexOf(row.status) < STATUS_ORDER.indexOf(other.status))
        best.set(row.key, row);
    }
    return [...best.values()].sort(this.#byKey).map((row) => {
      if (row.status === 'elsewhere') return { ...row, nodeId: '', status: this.#unclaimed };
      return row.status === 'paused' ? { ...row, nodeId: '' } : row;
    });
  }

  async #readStoredPage(after: string): Promise<Page> {
    const prefix = taskPrefix(this.set);
    const readKeys = async (part: string, limit: number, last?: string): Promise<string[]> => {
      const base = `${prefix}${part}/`;
      const range = { key: `${base}${after}\0`, end: last === undefined ? `${prefix}${part}0` : `${base}${last}\0` };
      const { kvs } = await kvOf(this.#context.handle).range(range, { limit, keysOnly: true });
      return kvs.map(({ keyText }) => keyText.slice(base.length));
    };
    const keys = await readKeys('config', TASK_LIST_MAX + 1);
    const last = keys.splice(TASK_LIST_MAX).length > 0 ? keys.at(-1) : undefined;
    const areAllPaused = (await this.readStore('paused')) !== undefined;
    const paused = new Set(await readKeys('paused', 0, last));
    return { tasks: keys.map((key) => this.#storedRow(key, areAllPaused || paused.has(key))), nextKey: last ?? '' };
  }

  #storedRow(key: string, isPaused: boolean): Row {
    return { ...NO_RUN, key, status: isPaused ? 'paused' : this.#unclaimed, ...NO_VALUES };
  }
}
