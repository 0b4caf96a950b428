/** Finds the task sets that keep failing, have stalled, have lists that disagree, or have no process to run them. */
import type { NodeHandle } from '../../api/node-handle.ts';
import type { ReadRange } from '../../api/recipe-survey.ts';
import type { StoreAccess } from '../../api/store-access.ts';
import {
  countStoredTasks,
  type Declaration,
  findDeclarations,
  findSetsInStore,
  isSetPaused,
} from '../../api/task-survey.ts';
import type { TaskProblems } from '../../model/health/health-report.ts';
import type { NodeStats } from '../../model/node/node-stats.ts';
import type { NodeView } from '../../model/node/node-view.ts';
import { readLocalStore, StoreUnavailableError } from './local-store.ts';

const POLL_MS = 5_000;
/** A poll looks for undeclared sets among this many stored ones. */
const POLLED_SETS_MAX = 1_000;
/** Processes load their lists at different times, and each publishes its digest up to 10 s later. */
const LISTS_DIFFER_MS = 60_000;
/** The time that a set's only process gets to restart. */
const UNDECLARED_MS = 30_000;

export interface StoredSets {
  /** The declared sets that are paused as a whole. */
  readonly paused: readonly string[];
  /** On the leader, the sets that nobody declares, although they have tasks that are not paused. */
  readonly undeclared: readonly string[];
}

const NO_SETS: StoredSets = { paused: [], undeclared: [] };

/** Records that a condition holds, and returns true if it has for this long. */
type Persists = (condition: string, forMs: number) => boolean;

export class TaskMonitor {
  /** The result of the last poll. */
  sets: StoredSets = NO_SETS;
  readonly #handle: Pick<NodeHandle, 'view' | 'now'>;
  readonly #read: ReadRange;
  #pollAt = 0;

  constructor(handle: Pick<NodeHandle, 'view' | 'now'>, store: Pick<StoreAccess, 'submit'>) {
    this.#handle = handle;
    this.#read = readLocalStore(store);
  }

  /** Updates `sets` if a poll is due. Call it every few seconds. */
  async poll(): Promise<void> {
    const view = this.#handle.view();
    if (this.#handle.now() < this.#pollAt || view.kind === 'non-member') return;
    this.#pollAt = Number.POSITIVE_INFINITY;
    const declared = findDeclarations(view);
    const paused: string[] = [];
    const undeclared: string[] = [];
    try {
      for (const set of declared.keys()) if (await isSetPaused(this.#read, set)) paused.push(set);
      for (const set of view.role === 'Leader' ? await findSetsInStore(this.#read, POLLED_SETS_MAX) : []) {
        const counts = declared.has(set) ? undefined : await countStoredTasks(this.#read, set);
        if (counts !== undefined && counts.tasks > counts.paused) undeclared.push(set);
      }
      this.sets = { paused, undeclared };
    } catch (error) {
      if (!(error instanceof StoreUnavailableError)) throw error;
    } finally {
      this.#pollAt = this.#handle.now() + POLL_MS;
    }
  }
}

/** Each node reports its own process, and the leader what only a comparison of all processes shows. */
export function findTaskProblems(
  view: NodeView,
  stats: NodeStats,
  persists: Persists,
  stored: StoredSets = NO_SETS,
): TaskProblems {
  const node = view.id;
  const counted = (field: 'failing' | 'stalled') =>
    (stats.tasks ?? []).filter(({ counts }) => counts[field] > 0).map(({ set }) => ({ node, set }));
  const declared = findDeclarations(view);
  const active = [...declared].filter(([set]) => !stored.paused.includes(set)).map(([, declarations]) => declarations);
  const named = (one: Declaration): { node: string; set: string } => ({ node: one.node, set: one.name });
  return {
    failingTasks: counted('failing'),
    stalledTasks: counted('stalled'),
    avoidedTasks: active
      .flat()
      .filter((one) => one.node === node && one.isAvoided)
      .map(named),
    oddTaskLists: view.role === 'Leader' ? active.flatMap((set) => findOddLists(set, persists)).map(named) : [],
    undeclaredTasks: stored.undeclared
      .filter((set) => !declared.has(set) && persists(`undeclared ${set}`, UNDECLARED_MS))
      .map((set) => ({ node, set })),
  };
}

/** Returns the processes whose list has not changed for long although another's differs, other than a majority. */
function findOddLists(declarations: readonly Declaration[], persists: Persists): Declaration[] {
  const lists = declarations.filter(({ digest }) => digest !== undefined);
  const counts = new Map<string | undefined, number>();
  for (const { digest } of lists) counts.set(digest, (counts.get(digest) ?? 0) + 1);
  if (counts.size < 2) return [];
  const stuck = lists.filter(({ name, node, digest }) => persists(`list ${name} ${node} ${digest}`, LISTS_DIFFER_MS));
  const minority = stuck.filter(({ digest }) => 2 * (counts.get(digest) ?? 0) <= lists.length);
  return minority.length > 0 ? minority : stuck;
}
