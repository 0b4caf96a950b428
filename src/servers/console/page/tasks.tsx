/** Shows the task sets, a page of one set's tasks, or one task. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { TaskInfo__Output as Task } from '../../../gen/funk/v1/TaskInfo.ts';
import type { TaskSetSummary__Output as TaskSet } from '../../../gen/funk/v1/TaskSetSummary.ts';
import type { TaskSetsResponse__Output as TaskSets } from '../../../gen/funk/v1/TaskSetsResponse.ts';
import type { TasksResponse__Output as Tasks } from '../../../gen/funk/v1/TasksResponse.ts';
import { taskAction } from '../view/task-actions.ts';
import { countText } from '../view/times.ts';
import { ActionButton, ActionCell, useHasPermission } from './action-button.tsx';
import { callNode } from './calls.ts';
import { CurrentOnlyNotice } from './current-only-notice.tsx';
import { useNodeLabels, usePageState, useRoute } from './hooks.ts';
import { NodeLink } from './node-name.tsx';
import { PlainTable } from './plain-table.tsx';
import { type PolledResult, usePolled } from './use-polled.ts';

const POLL_INTERVAL_MS = 3_000;
const PAGE_TASKS = 100;
const COUNTS = ['tasks', 'running', 'failing', 'paused', 'nowhere'] as const;

export function TasksView(): JSX.Element {
  const { name, query } = useRoute();
  const { response, problem } = useTasksCall<TaskSets>('ListTaskSets', {});
  const mayOperate = useHasPermission('operate');
  const sets = response?.sets.filter((set) => name === '' || set.name === name) ?? [];
  const key = query.get('key');
  return (
    <section class="panel keys" aria-labelledby="tasks">
      <div class="head">
        <h1 id="tasks">{name === '' ? 'Tasks' : `Tasks of ${name}`}</h1>
      </div>
      <CurrentOnlyNotice what="Tasks" />
      {problem !== undefined && <p role="alert">{problem}</p>}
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
              <a href={hrefOf(set.name, {})}>{set.name}</a>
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
          <TaskList key={name} set={name} query={query} />
        ) : (
          <TaskDetails key={`${name}/${key}`} set={name} taskKey={key} kind={sets[0]?.kind} />
        ))}
    </section>
  );
}

function TaskList({ set, query }: { readonly set: string; readonly query: URLSearchParams }): JSX.Element {
  const filter = { search: query.get('search') ?? '', failing: query.get('failing') ?? '' };
  const request = {
    set,
    key: query.get('after') ?? '',
    limit: PAGE_TASKS,
    search: filter.search,
    onlyFailing: filter.failing !== '',
  };
  const { response, problem } = useTasksCall<Tasks>('ListTasks', request);
  const setFilter = (change: Partial<typeof filter>): void => {
    history.replaceState(null, '', hrefOf(set, { ...filter, ...change }));
    dispatchEvent(new HashChangeEvent('hashchange'));
  };
  return (
    <div class="task-list">
      <div class="lookup">
        <label for="task-search">Key contains</label>
        <input
          id="task-search"
          type="search"
          value={filter.search}
          autocomplete="off"
          spellcheck={false}
          onInput={({ currentTarget }) => setFilter({ search: currentTarget.value })}
        />
        <label class="choice">
          <input
            type="checkbox"
            checked={request.onlyFailing}
            onChange={({ currentTarget }) => setFilter({ failing: currentTarget.checked ? '1' : '' })}
          />
          Only failing, stalled or nowhere
        </label>
      </div>
      {problem !== undefined && <p role="alert">{problem}</p>}
      <TaskTable set={set} tasks={response?.tasks ?? []} />
      {response?.tasks.length === 0 && response.nextKey === '' && <p class="quiet">No tasks found.</p>}
      <p class="actions">
        {request.key !== '' && <a href={hrefOf(set, filter)}>First page</a>}
        {response?.nextKey && <a href={hrefOf(set, { ...filter, after: response.nextKey })}>Next page</a>}
      </p>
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
            <a href={hrefOf(set, { key })}>{key}</a>
          </th>
          <td>{nodeId !== '' && <NodeLink id={nodeId} label={labels.of(nodeId)} />}</td>
          <td>{isFailing && status !== 'stalled' ? `${status} (failing)` : status}</td>
          <td>{countText(restarts)}</td>
          <td class="task-error">{lastError}</td>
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

function TaskDetails({ set, taskKey: key, kind }: TaskDetailsProps): JSX.Element | null {
  const { response, problem } = useTasksCall<Tasks>('GetTask', { set, key });
  const mayOperate = useHasPermission('operate');
  const [draft, setDraft] = useState<string>();
  const task = response?.tasks[0];
  if (problem !== undefined) return <p role="alert">{problem}</p>;
  if (task === undefined) return null;
  const config = draft ?? task.configJson;
  return (
    <div class="task-list">
      <TaskTable set={set} tasks={[task]} />
      <p>
        Shard: {task.shard < 0 ? 'unknown' : task.shard}. Token: {task.token || 'none'}.
      </p>
      <h2>State</h2>
      <pre tabIndex={0}>{task.stateJson || 'none'}</pre>
      {kind === 'stored' && (
        <>
          <h2>
            <label for="task-config">Config</label>
          </h2>
          <textarea
            id="task-config"
            rows={6}
            value={config}
            readOnly={!mayOperate}
            spellcheck={false}
            onInput={({ currentTarget }) => setDraft(currentTarget.value)}
          />
          <p class="actions">
            <ActionButton action={taskAction('Save', set, key, config)} isDisabled={config === task.configJson} />
            <ActionButton action={taskAction('Delete', set, key)} />
          </p>
        </>
      )}
    </div>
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
  const inputs = [usePageState().performed, JSON.stringify(request)];
  return usePolled(() => callNode<Response>(`funk.v1.Operations/${method}`, request), {
    inputs,
    everyMs: POLL_INTERVAL_MS,
  });
}

function hrefOf(set: string, fields: Readonly<Record<string, string>>): string {
  const query = String(new URLSearchParams(Object.entries(fields).filter(([, value]) => value !== '')));
  return `#/tasks/${set}${query && '?'}${query}`;
}
