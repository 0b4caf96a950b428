/** Shows the task sets, a page of one set's tasks, or one task. */
import type { JSX } from 'preact';
import type { TaskInfo__Output as Task } from '../../../gen/funk/v1/TaskInfo.ts';
import type { TaskSetSummary__Output as TaskSet } from '../../../gen/funk/v1/TaskSetSummary.ts';
import type { TaskSetsResponse__Output as TaskSets } from '../../../gen/funk/v1/TaskSetsResponse.ts';
import type { TasksResponse__Output as Tasks } from '../../../gen/funk/v1/TasksResponse.ts';
import type { Action } from '../view/action.ts';
import { PAGE_ROWS } from '../view/lists.ts';
import { taskAction, type TaskValue } from '../view/task-actions.ts';
import { countText } from '../view/times.ts';
import { ActionButton, ActionCell, useHasPermission } from './action-button.tsx';
import { callNode } from './calls.ts';
import { CurrentOnlyNotice } from './current-only-notice.tsx';
import { hrefWith, replaceRoute, useNodeLabels, usePageContext, usePageState, useRoute } from './hooks.ts';
import { Filter, LongText, Pager } from './lists.tsx';
import { LoadState } from './load-state.tsx';
import { NodeLink } from './node-name.tsx';
import { PlainTable } from './plain-table.tsx';
import { UnsavedEdits } from './unsaved-edits.tsx';
import { type PolledResult, usePolled } from './use-polled.ts';

const POLL_INTERVAL_MS = 3_000;
const COUNTS = ['tasks', 'running', 'failing', 'paused', 'nowhere'] as const;

export function TasksView(): JSX.Element {
  const { name, query } = useRoute();
  const polled = useTasksCall<TaskSets>('ListTaskSets', {});
  const { response } = polled;
  const mayOperate = useHasPermission('operate');
  const sets = response?.sets.filter((set) => name === '' || set.name === name) ?? [];
  const key = query.get('key');
  return (
    <section class="panel" aria-labelledby="tasks">
      <div class="head">
        <h1 id="tasks">{name === '' ? 'Tasks' : `Tasks of ${name}`}</h1>
      </div>
      <CurrentOnlyNotice what="Tasks" />
      <LoadState polled={polled} />
      {response?.sets.length === 0 && response.hiddenSets === 0 && <p class="quiet">No process declares a task set.</p>}
      {name === '' && (response?.hiddenSets ?? 0) > 0 && (
        <p role="status">You may not read {response?.hiddenSets} of the sets.</p>
      )}
      <Missing missing={sets.flatMap(({ missing }) => missing)} />
      <PlainTable
        heads={[
          'Set',
          'Kind',
          'Processes',
          'Tasks',
          'Running',
          'Failing',
          'Paused',
          'Nowhere',
          ...(mayOperate ? ['Actions'] : []),
        ]}
      >
        {sets.map((set) => (
          <tr key={set.name}>
            <th scope="row">
              <a href={hrefOf(set.name)}>{set.name}</a>
            </th>
            <td>{set.kind}</td>
            <td>{countText(set.processes)}</td>
            {COUNTS.map((count) => (
              <td key={count}>{count === 'nowhere' && set.unknown > 0 ? 'unknown' : countText(set[count])}</td>
            ))}
            <ActionCell action={taskAction(set.isPaused ? 'Resume' : 'Pause', set.name)} />
          </tr>
        ))}
      </PlainTable>
      {name !== '' &&
        (key === null ? (
          <TaskList set={name} total={sets[0]?.tasks} />
        ) : (
          <TaskDetails key={`${name}/${key}`} set={name} taskKey={key} kind={sets[0]?.kind} />
        ))}
    </section>
  );
}

/** `total` is the number of tasks in the set. */
function TaskList({ set, total }: { readonly set: string; readonly total: number | undefined }): JSX.Element {
  const route = useRoute();
  const key = route.query.get('from') ?? '';
  const search = route.query.get('search') ?? '';
  const onlyFailing = route.query.has('failing');
  const withCount = search !== '' || onlyFailing;
  const polled = useTasksCall<Tasks>('ListTasks', { set, key, limit: PAGE_ROWS, search, onlyFailing, withCount });
  const { tasks = [], nextKey: next = '', missing = [] } = polled.response ?? {};
  const isWhole = key === '' && next === '' && missing.length === 0;
  const count = isWhole ? tasks.length : withCount ? polled.response?.count : total;
  const page = { shown: tasks.length, count: count ?? tasks.length, isCountExact: count !== undefined, next };
  return (
    <div class="task-list">
      <div class="form filters">
        <Filter label="Key contains" name="search" />
        <label class="choice">
          <input
            type="checkbox"
            checked={onlyFailing}
            onChange={() => replaceRoute(hrefWith(route, { failing: onlyFailing ? '' : '1', from: '' }))}
          />
          Only failing, stalled or nowhere
        </label>
      </div>
      <LoadState polled={polled} />
      {polled.response !== undefined && <Pager page={page} noun="task" />}
      {tasks.length > 0 && <TaskTable set={set} tasks={tasks} />}
    </div>
  );
}

function TaskTable({ set, tasks }: { readonly set: string; readonly tasks: readonly Task[] }): JSX.Element {
  const labels = useNodeLabels();
  const mayOperate = useHasPermission('operate');
  return (
    <PlainTable heads={['Key', 'Node', 'Status', 'Restarts', 'Last error', ...(mayOperate ? ['Actions'] : [])]}>
      {tasks.map(({ key, nodeId, status, isFailing, restarts, lastError }) => (
        <tr key={key}>
          <th scope="row">
            <a href={`${hrefOf(set)}?${new URLSearchParams({ key })}`}>
              <LongText text={key} />
            </a>
          </th>
          <td>{nodeId !== '' && <NodeLink id={nodeId} label={labels.of(nodeId)} />}</td>
          <td>{isFailing && status !== 'stalled' ? `${status} (failing)` : status}</td>
          <td>{countText(restarts)}</td>
          <td>
            <LongText text={lastError} />
          </td>
          {mayOperate && (
            <td class="acts">
              <ActionButton action={taskAction('Restart', set, key)} isDisabled={nodeId === ''} />{' '}
              <ActionButton action={taskAction(status === 'paused' ? 'Resume' : 'Pause', set, key)} />
            </td>
          )}
        </tr>
      ))}
    </PlainTable>
  );
}

interface TaskDetailsProps {
  readonly set: string;
  readonly taskKey: string;
  readonly kind: TaskSet['kind'] | undefined;
}

function TaskDetails({ set, taskKey: key, kind }: TaskDetailsProps): JSX.Element {
  const polled = useTasksCall<Tasks>('GetTask', { set, key });
  const task = polled.response?.tasks[0];
  const { broken } = usePageState();
  if (task === undefined)
    return (
      <>
        <LoadState polled={polled} />
        {/* The task may have been deleted. While the page is disconnected, the banner shows the edits. */}
        {polled.problem !== undefined && broken === undefined && <UnsavedEdits />}
      </>
    );
  return (
    <div class="task-list">
      <LoadState polled={polled} />
      <TaskTable set={set} tasks={[task]} />
      <p>
        Shard: {task.shard < 0 ? 'unknown' : task.shard}. Token: {task.token || 'none'}.
      </p>
      <ValueEditor
        task={[set, key]}
        label="State"
        stored={{ json: task.stateJson, revision: task.stateRevision }}
        save={(edit) => taskAction('Set state', set, key, edit)}
        remove={taskAction('Reset', set, key)}
      />
      {kind === 'stored' && (
        <ValueEditor
          task={[set, key]}
          label="Config"
          stored={{ json: task.configJson, revision: task.configRevision }}
          save={(edit) => taskAction('Save', set, key, edit)}
          remove={taskAction('Delete', set, key)}
        />
      )}
    </div>
  );
}

interface ValueEditorProps {
  readonly task: readonly [set: string, key: string];
  readonly label: 'Config' | 'State';
  readonly stored: TaskValue;
  readonly save: (edit: TaskValue) => Action;
  readonly remove: Action;
}

function ValueEditor({ task, label, stored, save, remove }: ValueEditorProps): JSX.Element {
  const mayOperate = useHasPermission('operate');
  const { store } = usePageContext();
  const id = JSON.stringify([...task, label]);
  /** Its revision is the one that the user began to edit, so that the node refuses it after any other change. */
  const draft = usePageState().drafts.get(id);
  const isOutdated = draft !== undefined && draft.revision !== stored.revision;
  const discard = (): void => store.edit(id, undefined);
  const shown = draft ?? stored;
  const name = label.toLowerCase();
  return (
    <>
      <h2>
        <label for={`task-${name}`}>{label}</label>
      </h2>
      <textarea
        id={`task-${name}`}
        rows={6}
        value={shown.json}
        placeholder="none"
        readOnly={!mayOperate}
        spellcheck={false}
        onInput={({ currentTarget }) => store.edit(id, { json: currentTarget.value, revision: shown.revision })}
      />
      {isOutdated && (
        <p role="alert">
          The {name} has changed since you began to edit it, so your edit cannot be saved.{' '}
          {label === 'State' && 'Pause the task to keep it from saving.'}
        </p>
      )}
      {draft !== undefined && (
        <p>
          Unsaved edit{' '}
          <button type="button" class="action small" onClick={discard}>
            Discard
          </button>
        </p>
      )}
      <p class="actions">
        <ActionButton action={{ ...save(shown), onDone: discard }} isDisabled={shown.json === stored.json} />
        <ActionButton action={{ ...remove, onDone: discard }} />
      </p>
    </>
  );
}

function Missing({ missing }: Pick<Tasks, 'missing'>): JSX.Element | null {
  const labels = useNodeLabels();
  const reasons = new Set(
    missing.map(({ nodeId, reason }) => `${labels.of(nodeId)} has not reported its tasks (${reason}).`),
  );
  return reasons.size === 0 ? null : <p role="alert">This view is incomplete. {[...reasons].join(' ')}</p>;
}

function useTasksCall<Response>(method: string, request: object): PolledResult<Response> {
  return usePolled((signal) => callNode<Response>(`funk.v1.Operations/${method}`, request, { signal }), {
    subject: JSON.stringify(request),
    everyMs: POLL_INTERVAL_MS,
  });
}

function hrefOf(set: string): string {
  return `#/tasks/${encodeURIComponent(set)}`;
}
