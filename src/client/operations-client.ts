/** Operational calls for a running cluster, available as `client.operations`. */
import type { ClusterTiming__Output } from '../gen/funk/v1/ClusterTiming.ts';
import type { ReadEventsResponse__Output } from '../gen/funk/v1/ReadEventsResponse.ts';
import type { ReloadResponse__Output } from '../gen/funk/v1/ReloadResponse.ts';
import { optionFields } from '../io/option-fields.ts';
import type { SavedEntity__Output } from '../gen/funk/v1/SavedEntity.ts';
import type { TaskChangeResponse__Output } from '../gen/funk/v1/TaskChangeResponse.ts';
import type { TaskInfo__Output } from '../gen/funk/v1/TaskInfo.ts';
import type { TaskSetsResponse__Output } from '../gen/funk/v1/TaskSetsResponse.ts';
import type { TasksResponse__Output } from '../gen/funk/v1/TasksResponse.ts';
import { taskSetName } from '../api/task-store.ts';
import type { TimingChange } from '../model/cluster/timing.ts';
import { booleanValue, type Check, kind, listOf, optional, text } from '../base/arguments.ts';
import { checkArguments } from '../api/checked-methods.ts';
import { pageByKey, readEntityPages } from '../api/entity-pages.ts';
import type { EntityPage } from '../model/workloads/entity-requests.ts';
import { TASK_LIST_MAX } from '../model/workloads/task-requests.ts';
import { count, timingChange } from '../api/shared-checks.ts';
import type { Protos } from '../api/management/protos.ts';
import type { CallableMethod } from '../api/management/unary-call.ts';
import { CALL_OPTIONS } from './client-arguments.ts';
import type { ManagementCallOptions } from './client-options.ts';

export interface EventFilter {
  /** How far back to look, in milliseconds. Default: all retained events. */
  readonly sinceMs?: number;
  /**
   * The kinds of events to return: `member`, `leader`, `map`, `command`, `refusal`, `voters`, `node` or `warning`.
   * Default: all.
   */
  readonly kinds?: readonly string[];
  /** The maximum number of events to return, starting from the newest. The upper limit is 10,000. Default: 1,000. */
  readonly limit?: number;
}

/** A cluster's lease, heartbeat interval and election timeout, and the cause of their last change. */
export type ClusterTiming = ClusterTiming__Output;

export type SavedEntity = SavedEntity__Output;

export interface EntityAddress {
  /** The option `name` of `entities()`. Default: `entities`. */
  readonly service?: string;
  /** The name under which the class was passed to `entities()`. */
  readonly className: string;
  /** The entity's key. */
  readonly key: string;
}

export interface EntityFilter extends Omit<EntityAddress, 'key'> {
  /** Lists only the keys after this one. Default: none. */
  readonly after?: string;
  /** The maximum number of entities. Default: all. */
  readonly limit?: number;
}

export type TaskInfo = TaskInfo__Output;
export type TaskList = Pick<TasksResponse__Output, 'tasks' | 'nextKey' | 'missing'>;
export type TaskSetList = TaskSetsResponse__Output;
export type TaskChange = TaskChangeResponse__Output;

export interface TaskAddress {
  /** The name under which the set was passed to `runTasks()`. */
  readonly set: string;
  /** The task's key, as text even in a numbered set. */
  readonly key: string;
}

export interface TaskRevision extends TaskAddress {
  /**
   * The `configRevision` or `stateRevision` that `getTask` has returned. If that value has changed since, the call rejects
   * with the reason `FUNK_TASK_CONFLICT`.
   */
  readonly revision?: number;
}

export interface TaskFilter extends Pick<TaskAddress, 'set'> {
  /** Lists only the keys after this one. Default: none. */
  readonly after?: string;
  /** The maximum number of tasks. Default: all. */
  readonly limit?: number;
  /** Lists only the tasks that are failing, have stalled or run nowhere. Default: false. */
  readonly onlyFailing?: boolean;
  /** Lists only the keys that contain this text. Default: none. */
  readonly search?: string;
}

/** An empty key would stand for the whole set. */
const taskKey: Check = kind('text that is not empty', (key) => typeof key === 'string' && key !== '');
const TASK_ADDRESS = { set: taskSetName, key: taskKey };
const TASK = { task: optionFields(TASK_ADDRESS), options: CALL_OPTIONS };
const TASK_REVISION = optionFields({ ...TASK_ADDRESS, revision: optional(count) });
const TASK_OR_SET = { task: optionFields({ set: taskSetName, key: optional(taskKey) }), options: CALL_OPTIONS };
const TASK_LIST = { after: optional(text), limit: optional(count), search: optional(text) };
const ENTITY = { entity: optionFields({ service: optional(text), className: text, key: text }), options: CALL_OPTIONS };
const ENTITY_LIST = { service: optional(text), limit: optional(count) };

type Call = <Request, Response>(
  method: CallableMethod<Request, Response>,
  request: Request,
  options?: ManagementCallOptions,
) => Promise<Response>;

/** A client for operating a running cluster. Its calls reject with the same errors as the management client's. */
export class OperationsClient {
  static {
    checkArguments(OperationsClient, {
      rejecting: {
        events: {
          question: optional(
            optionFields({ sinceMs: optional(count), kinds: optional(listOf(text)), limit: optional(count) }),
          ),
          options: CALL_OPTIONS,
        },
        pause: { pause: optionFields({ holder: text, reason: text, forMs: count }), options: CALL_OPTIONS },
        resume: { holder: text, options: CALL_OPTIONS },
        setTiming: { change: timingChange, options: CALL_OPTIONS },
        listEntities: {
          filter: optionFields({ ...ENTITY_LIST, className: text, after: optional(text) }),
          options: CALL_OPTIONS,
        },
        getEntity: ENTITY,
        deleteEntity: ENTITY,
        failingAlarms: { filter: optional(optionFields(ENTITY_LIST)), options: CALL_OPTIONS },
        listTaskSets: { options: CALL_OPTIONS },
        listTasks: {
          filter: optionFields({ ...TASK_LIST, set: taskSetName, onlyFailing: optional(booleanValue) }),
          options: CALL_OPTIONS,
        },
        getTask: TASK,
        restartTask: TASK,
        pauseTask: TASK_OR_SET,
        resumeTask: TASK_OR_SET,
        putTask: { task: TASK.task, configJson: text, options: CALL_OPTIONS },
        updateTask: {
          task: optionFields({ ...TASK_ADDRESS, revision: count }),
          configJson: text,
          options: CALL_OPTIONS,
        },
        setTaskState: { task: TASK_REVISION, stateJson: text, options: CALL_OPTIONS },
        resetTask: { task: TASK_REVISION, options: CALL_OPTIONS },
        deleteTask: TASK,
        reload: { node: optional(text), options: CALL_OPTIONS },
      },
      throwing: {},
    });
  }

  readonly #methods: Protos['operations'];
  readonly #call: Call;

  /** Use the `operations` property of a management client instead of calling this constructor. */
  constructor(methods: Protos['operations'], call: Call) {
    this.#methods = methods;
    this.#call = call;
  }

  /**
   * Pauses voluntary shard moves and voter changes for `forMs`, which can range from one second to seven days. Shards
   * on failed nodes are still reassigned. A new pause by the same holder replaces the previous one. Resolves with the
   * leader's ID.
   */
  async pause(
    {
      holder,
      reason,
      forMs,
    }: {
      /** The name of the holder, from 1 to 64 bytes long. The same name is needed to resume. */
      readonly holder: string;
      /** The reason for the pause, which is shown to other operators. */
      readonly reason: string;
      /** How long the pause lasts, in milliseconds, from 1 second to 7 days. */
      readonly forMs: number;
    },
    options?: ManagementCallOptions,
  ): Promise<string> {
    return (await this.#call(this.#methods.Pause, { holder, reason, forMs }, options)).leaderId;
  }

  /** Ends a holder's pause, and resolves with the leader's ID. Moves resume when the last pause has ended. */
  async resume(holder: string, options?: ManagementCallOptions): Promise<string> {
    return (await this.#call(this.#methods.Resume, { holder }, options)).leaderId;
  }

  /**
   * Changes the cluster's timing, and resolves with the new values. The timing then stays fixed unless `isAdaptive` is
   * true.
   */
  async setTiming(change: TimingChange, options?: ManagementCallOptions): Promise<ClusterTiming> {
    const { leaseMs = 0, heartbeatMs = 0, electionMs = 0, isAdaptive = false } = change;
    const request = { leaseMs, heartbeatMs, electionMs, isAdaptive };
    return (await this.#call(this.#methods.SetTiming, request, options)).timing as ClusterTiming;
  }

  /** Makes the connected node, or `node`, reload its settings, keys and certificates. */
  reload(node = '', options?: ManagementCallOptions): Promise<ReloadResponse__Output> {
    return this.#call(this.#methods.Reload, { nodeId: node }, options);
  }

  /** Lists the saved entities of a class, ordered by key. `timeoutMs` applies to each page of 1,000. */
  async listEntities(filter: EntityFilter, options?: ManagementCallOptions): Promise<SavedEntity[]> {
    const readPage = async (key: string, limit: number): Promise<EntityPage> =>
      pageByKey((await this.#call(this.#methods.ListEntities, { ...filter, key, limit }, options)).entities);
    return await readEntityPages(readPage, { ...filter, limit: filter.limit || undefined });
  }

  /** Returns an entity with its saved state, or undefined if it has none. */
  async getEntity(entity: EntityAddress, options?: ManagementCallOptions): Promise<SavedEntity | undefined> {
    return (await this.#call(this.#methods.GetEntity, entity, options)).entities[0];
  }

  /** Deletes an entity through its owner, without activating it. Resolves with true if it existed. */
  async deleteEntity(entity: EntityAddress, options?: ManagementCallOptions): Promise<boolean> {
    return (await this.#call(this.#methods.DeleteEntity, entity, options)).entities.length > 0;
  }

  /** Lists the entities whose alarm is failing, the most overdue first. */
  async failingAlarms(
    filter: Pick<EntityFilter, 'service' | 'limit'> = {},
    options?: ManagementCallOptions,
  ): Promise<SavedEntity[]> {
    const readPage = async (key: string, limit: number): Promise<EntityPage> => {
      const page = await this.#call(this.#methods.ListFailingAlarms, { ...filter, key, limit }, options);
      return { records: page.entities, next: page.nextKey };
    };
    return await readEntityPages(readPage, { limit: filter.limit || undefined });
  }

  /** Counts the tasks of each set. A set's counts are incomplete if its `missing` names a process. */
  listTaskSets(options?: ManagementCallOptions): Promise<TaskSetList> {
    return this.#call(this.#methods.ListTaskSets, {}, options);
  }

  /**
   * Lists a set's tasks, ordered by key. The list is incomplete if `missing` names a process, and continues after
   * `nextKey` unless that is empty. `timeoutMs` applies to each page of 1,000.
   */
  async listTasks(filter: TaskFilter, options?: ManagementCallOptions): Promise<TaskList> {
    const all: TaskList = { tasks: [], missing: [], nextKey: filter.after ?? '' };
    const wanted = filter.limit || Number.POSITIVE_INFINITY;
    do {
      const request = { ...filter, key: all.nextKey, limit: Math.min(TASK_LIST_MAX, wanted - all.tasks.length) };
      const { tasks, missing, nextKey } = await this.#call(this.#methods.ListTasks, request, options);
      all.tasks.push(...tasks);
      all.missing.push(...missing.filter(({ nodeId }) => !all.missing.some((known) => known.nodeId === nodeId)));
      all.nextKey = nextKey;
    } while (all.nextKey !== '' && all.tasks.length < wanted);
    return all;
  }

  /** Returns a task with its config and its state. Like the methods that change a task, it rejects if there is none. */
  async getTask(task: TaskAddress, options?: ManagementCallOptions): Promise<TaskInfo & Pick<TaskList, 'missing'>> {
    const { tasks, missing } = await this.#call(this.#methods.GetTask, task, options);
    return { ...(tasks[0] as TaskInfo), missing };
  }

  /** Aborts a task's run, and starts the next one when it has returned. Rejects if the task is paused or runs nowhere. */
  restartTask(task: TaskAddress, options?: ManagementCallOptions): Promise<TaskChange> {
    return this.#call(this.#methods.RestartTask, task, options);
  }

  /**
   * Pauses a task, or without a key, the whole set. A pause outlasts moves and restarts. Resolves when the runs have
   * returned, or with `isStopping` shortly before the timeout.
   */
  pauseTask(
    task: Pick<TaskAddress, 'set'> & Partial<TaskAddress>,
    options?: ManagementCallOptions,
  ): Promise<TaskChange> {
    return this.#call(this.#methods.PauseTask, task, options);
  }

  /** Ends the pause of a task, or without a key, that of the whole set. Neither ends the other. */
  resumeTask(
    task: Pick<TaskAddress, 'set'> & Partial<TaskAddress>,
    options?: ManagementCallOptions,
  ): Promise<TaskChange> {
    return this.#call(this.#methods.ResumeTask, task, options);
  }

  /** Creates a task in a stored set, or restarts it with the new config. An equal config changes nothing. */
  putTask(task: TaskAddress, configJson: string, options?: ManagementCallOptions): Promise<TaskChange> {
    return this.#call(this.#methods.PutTask, { ...task, configJson }, options);
  }

  /** Saves an edit of a stored task's config, unless that has changed or the task has been deleted since it was read. */
  updateTask(task: Required<TaskRevision>, configJson: string, options?: ManagementCallOptions): Promise<TaskChange> {
    return this.#call(this.#methods.UpdateTask, { ...task, configJson }, options);
  }

  /** Replaces a task's state. The current run can no longer save, and the next one starts from this value. */
  setTaskState(task: TaskRevision, stateJson: string, options?: ManagementCallOptions): Promise<TaskChange> {
    return this.#call(this.#methods.SetTaskState, { ...task, stateJson }, options);
  }

  /** Like `setTaskState`, but removes the state. */
  resetTask(task: TaskRevision, options?: ManagementCallOptions): Promise<TaskChange> {
    return this.#call(this.#methods.ResetTask, task, options);
  }

  /** Stops a task of a stored set, and removes its config and its state. Resolves with false if it did not exist. */
  async deleteTask(task: TaskAddress, options?: ManagementCallOptions): Promise<boolean> {
    return (await this.#call(this.#methods.DeleteTask, task, options)).changed;
  }

  /** Returns the cluster events that this node has observed, oldest first. `more` is true if `limit` omits older ones. */
  events(request: EventFilter = {}, options?: ManagementCallOptions): Promise<ReadEventsResponse__Output> {
    const { sinceMs = 0, kinds = [], limit = 0 } = request;
    return this.#call(this.#methods.ReadEvents, { sinceMs, kinds: [...kinds], limit }, options);
  }
}
