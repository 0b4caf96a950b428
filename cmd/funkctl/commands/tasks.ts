/** `funkctl tasks`: lists, shows, restarts, pauses, creates, edits, rewinds and deletes tasks. */
import type { ManagementClient, TaskAddress, TaskChange, TaskInfo, TaskList } from '../../../src/client.ts';
import { readUserStream } from '../../../src/io/user-file.ts';
import { formatDuration } from '../../../src/model/text/durations.ts';
import type { NodeNames } from '../../../src/model/text/node-names.ts';
import { shellWord } from '../../../src/model/text/printed-text.ts';
import { TASK_JSON_BYTES_MAX, TASK_LIST_MAX } from '../../../src/model/workloads/task-requests.ts';
import { withVoter } from '../any-node.ts';
import { EXIT_REFUSED, EXIT_USAGE, ExitError } from '../exit-codes.ts';
import { hostPairs, readNames } from '../host-names.ts';
import type { GlobalOptions } from '../options.ts';
import { type Cell, printable, printJson, printLine, printNotice, printPairs, printTable } from '../output.ts';

/** `show` and `--json` have the whole error. */
const ERROR_COLUMN_MAX = 120;
const COUNTS = ['processes', 'tasks', 'running', 'failing', 'paused', 'nowhere', 'unknown'] as const;

export interface TaskListFlags {
  readonly failing?: boolean;
  readonly search?: string;
  readonly after?: string;
  readonly limit?: number;
}

export interface TaskEditFlags {
  readonly expectRevision?: number;
}

export async function listTasks(set: string | undefined, flags: TaskListFlags, options: GlobalOptions): Promise<void> {
  const { failing: onlyFailing = false, search = '', after = '' } = flags;
  if (set === undefined && after !== '') throw new ExitError(EXIT_USAGE, '--after needs a set');
  if (set === undefined && !onlyFailing && search === '') return await listSets(options);
  const filter = { onlyFailing, search, after, limit: flags.limit || TASK_LIST_MAX };
  const { lists, hiddenSets, names } = await withVoter(options, async (client) => ({
    ...(await readLists(client, set, filter)),
    names: await readNames(client),
  }));
  const tasks = lists.flatMap((list) =>
    list.tasks.map(({ configJson: _config, stateJson: _state, configRevision: _c, stateRevision: _s, ...task }) => ({
      set: list.set,
      ...task,
    })),
  );
  const missing = lists.flatMap((list) => list.missing);
  const unfinished = lists.filter(({ nextKey }) => nextKey !== '');
  if (options.json)
    printJson({ tasks, next: unfinished.map((list) => ({ set: list.set, after: list.nextKey })), missing, hiddenSets });
  else {
    const rows = tasks.map((task) => {
      const { key, nodeId, restarts, lastError } = task;
      const error = lastError.length > ERROR_COLUMN_MAX ? `${lastError.slice(0, ERROR_COLUMN_MAX)}...` : lastError;
      return [task.set, key, names.nameOf(nodeId) || '-', statusCell(task), String(restarts), error];
    });
    const table = [['SET', 'KEY', 'NODE', 'STATUS', 'RESTARTS', 'LAST ERROR'], ...rows];
    printTable(table.map((row) => row.slice(set === undefined ? 0 : 1)));
    for (const list of unfinished)
      printNotice(`There are more in ${list.set}. Continue with --after=${printable(shellWord(list.nextKey))}`);
  }
  requireComplete(missing, hiddenSets, names);
}

/** Without a set, it reads all that can have a match. */
async function readLists(
  { operations }: ManagementClient,
  only: string | undefined,
  filter: { readonly onlyFailing: boolean; readonly limit: number },
): Promise<{ readonly lists: readonly (TaskList & { readonly set: string })[]; readonly hiddenSets: number }> {
  if (only !== undefined)
    return { lists: [{ set: only, ...(await operations.listTasks({ ...filter, set: only })) }], hiddenSets: 0 };
  const { sets, hiddenSets } = await operations.listTaskSets();
  const lists = [];
  for (const { name: set, failing, nowhere, unknown, missing } of sets) {
    const hasNoMatch = filter.onlyFailing && failing + nowhere + (missing.length === 0 ? unknown : 0) === 0;
    lists.push({
      set,
      ...(hasNoMatch ? { tasks: [], nextKey: '', missing } : await operations.listTasks({ ...filter, set })),
    });
  }
  return { lists, hiddenSets };
}

async function listSets(options: GlobalOptions): Promise<void> {
  const [list, names] = await withVoter(options, (client) =>
    Promise.all([client.operations.listTaskSets(), readNames(client)]),
  );
  const rows = list.sets.map((set) => [set.name, set.kind, ...COUNTS.map((count) => String(set[count]))]);
  if (options.json) printJson(list);
  else printTable([['SET', 'KIND', ...COUNTS.map((count) => count.toUpperCase())], ...rows]);
  requireComplete(
    list.sets.flatMap(({ missing }) => missing),
    list.hiddenSets,
    names,
  );
}

export async function showTask(address: TaskAddress, options: GlobalOptions): Promise<void> {
  const [task, names] = await withVoter(options, (client) =>
    Promise.all([client.operations.getTask(address), readNames(client)]),
  );
  if (options.json) printJson({ set: address.set, ...task });
  else {
    const { nodeId, shard, token, runningMs } = task;
    printPairs([
      ['Task', `${address.set}/${task.key}`],
      ['Status', statusText(task) + (token === 0 ? '' : `, started ${formatDuration(runningMs)} ago`)],
      ['Node', nodeId || 'none'],
      ...hostPairs(nodeId, names),
      ['Shard', shard < 0 ? 'unknown' : String(shard)],
      ['Token', String(token || 'none')],
      ['Restarts', String(task.restarts)],
      ['Revision', `config ${task.configRevision}, state ${task.stateRevision}`],
    ]);
    for (const [label, text] of [
      ['Error:', task.lastError],
      ['Config:', task.configJson],
      ['State:', task.stateJson],
    ] as const)
      printLine(`${label.padEnd('Restarts:  '.length)}${printable(text || 'none')}`);
  }
  if (task.status === 'unknown') requireComplete(task.missing, 0, names);
}

export async function controlTask(
  action: 'restart' | 'pause' | 'resume',
  set: string,
  key: string | undefined,
  options: GlobalOptions,
): Promise<void> {
  const task = (key === undefined ? { set } : { set, key }) as TaskAddress;
  const isIdempotent = action !== 'restart';
  const change = await withVoter({ ...options, isIdempotent }, ({ operations }) => operations[`${action}Task`](task));
  const [done, unchanged] = {
    restart: [change.note === '' ? 'restarted' : 'aborted'],
    pause: ['paused', 'is already paused'],
    resume: ['resumed', 'has no pause of its own'],
  }[action];
  if (change.isStopping === true) {
    if (options.json) printJson({ ...task, changed: change.changed, note: change.note, isStopping: true });
    throw new ExitError(EXIT_REFUSED, printable(`${nameOf(task)} is paused, but ${change.note}`));
  }
  printChange(task, change, (change.changed ? done : unchanged) ?? '', options);
}

export async function putTask(
  task: TaskAddress,
  config: string,
  { expectRevision: revision }: TaskEditFlags,
  options: GlobalOptions,
): Promise<void> {
  const json = await readJson(config);
  const change = await withVoter(options, ({ operations }) =>
    revision === undefined ? operations.putTask(task, json) : operations.updateTask({ ...task, revision }, json),
  );
  printChange(task, change, change.changed ? 'saved' : 'already has this config', options);
}

/** Without a state, it resets the task. */
export async function setTaskState(
  task: TaskAddress,
  state: string | undefined,
  { expectRevision: revision }: TaskEditFlags,
  options: GlobalOptions,
): Promise<void> {
  const json = state === undefined ? undefined : await readJson(state);
  const target = { ...task, ...(revision !== undefined && { revision }) };
  const change = await withVoter(options, ({ operations }) =>
    json === undefined ? operations.resetTask(target) : operations.setTaskState(target, json),
  );
  printChange(task, change, json === undefined ? 'reset' : 'has the new state', options);
}

async function readJson(argument: string): Promise<string> {
  const json = argument === '-' ? await readUserStream(process.stdin, TASK_JSON_BYTES_MAX) : argument;
  if (typeof json !== 'string') throw new ExitError(EXIT_USAGE, `standard input ${json.problem}`);
  return json;
}

export async function deleteTask(task: TaskAddress, options: GlobalOptions): Promise<void> {
  if (!(await withVoter(options, ({ operations }) => operations.deleteTask(task))))
    throw new ExitError(EXIT_REFUSED, printable(`there is no task ${task.key} in ${task.set}`));
  printChange(task, { changed: true, note: '' }, 'deleted', options);
}

function printChange(task: Partial<TaskAddress>, change: TaskChange, outcome: string, options: GlobalOptions): void {
  if (options.json) return printJson({ ...task, ...change });
  printLine(printable(`${nameOf(task)} ${outcome}`));
  if (change.note !== '') printNotice(`Note: ${printable(change.note)}.`);
}

function nameOf({ set = '', key }: Partial<TaskAddress>): string {
  return key === undefined ? set : `${set}/${key}`;
}

function statusText({ status, isFailing }: Pick<TaskInfo, 'status' | 'isFailing'>): string {
  return isFailing && status !== 'stalled' ? `${status} (failing)` : status;
}

function statusCell(task: Pick<TaskInfo, 'status' | 'isFailing'>): Cell {
  return task.isFailing || task.status === 'nowhere' ? { text: statusText(task), color: 'red' } : task.status;
}

function requireComplete(missing: TaskList['missing'], hiddenSets: number, names: NodeNames): void {
  const reasons = new Set(
    missing.map(({ nodeId, reason }) => `${names.nameOf(nodeId)} has not reported its tasks (${reason})`),
  );
  if (hiddenSets > 0) reasons.add(`you may not read ${hiddenSets} of the sets`);
  if (reasons.size > 0)
    throw new ExitError(EXIT_REFUSED, printable(`the result is incomplete: ${[...reasons].join('; ')}`));
}
