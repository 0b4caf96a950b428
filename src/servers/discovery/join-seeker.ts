/** Resolves the names of `--join` and reports the addresses to the node: at its start, and again whenever it has lost its cluster. */
import { backoffMs } from '../../base/backoff.ts';
import type { Logger } from '../../model/ports/logger.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import type { NodeEvent } from '../../model/node-event.ts';
import { TAG_ROLE } from '../../model/tags.ts';
import { resolveJoin } from './resolve-join.ts';

const RETRY_MIN_MS = 1_000;
const RETRY_MAX_MS = 15_000;
/** After these the node may have lost its cluster. */
const LOSSES: ReadonlySet<NodeEvent['kind']> = new Set(['memberLeft', 'memberFailed', 'leaderLost']);

export class JoinSeeker {
  readonly #handle: NodeHandle;
  readonly #names: readonly string[];
  readonly #logger: Logger;
  readonly #resolve: (names: readonly string[]) => ReturnType<typeof resolveJoin>;
  /** The last logged problems; logged again when they change. Empty while all names resolve. */
  #logged = '';
  /** Set until the next attempt. Undefined during an attempt, and while none is needed. */
  #timer: NodeJS.Timeout | undefined;
  #isResolving = false;
  /** The delay of the timer. */
  /** How many retries have been scheduled since the start or the last loss. */
  #retries = 0;
  #unsubscribe: (() => void) | undefined;
  #isStopped = false;

  /** `resolve`: as {@link resolveJoin}, which is the default. */
  constructor(handle: NodeHandle, names: readonly string[], logger: Logger, resolve: typeof resolveJoin = resolveJoin) {
    this.#resolve = resolve;
    this.#handle = handle;
    this.#names = names;
    this.#logger = logger;
  }

  start(): void {
    // Reports the names at once, since resolving them may take a while.
    const named = this.#names.map((name) => ({ name, addresses: [] }));
    this.#handle.discovered({ gossip: [], searched: false, named });
    this.#unsubscribe = this.#handle.subscribe(({ kind }) => {
      if (LOSSES.has(kind)) this.#onLoss();
    });
    void this.#seek();
  }

  stop(): void {
    this.#isStopped = true;
    this.#unsubscribe?.();
    clearTimeout(this.#timer);
  }

  /** The delay lets an ordinary election end, and gathers the events of many members. */
  #onLoss(): void {
    const isDueSoon = this.#timer !== undefined && this.#retries === 1;
    if (!isDueSoon && !this.#isResolving) this.#schedule(0);
  }

  #schedule(retries: number): void {
    clearTimeout(this.#timer);
    this.#retries = retries + 1;
    const retryMs = backoffMs(retries, RETRY_MIN_MS, RETRY_MAX_MS);
    this.#timer = setTimeout(() => {
      this.#timer = undefined;
      if (this.#isLost() || this.#logged !== '') void this.#seek();
    }, retryMs);
  }

  async #seek(): Promise<void> {
    this.#isResolving = true;
    const { endpoints, failures, named } = await this.#resolve(this.#names);
    this.#isResolving = false;
    if (this.#isStopped) return;
    if (failures.join() !== this.#logged) for (const text of failures) this.#logger.log('warn', 'join', { text });
    this.#logged = failures.join();
    this.#handle.discovered({ gossip: endpoints, searched: false, named });
    this.#schedule(this.#retries);
  }

  /** Other members alone prove nothing: non-voters that have lost their servers still see each other. */
  #isLost(): boolean {
    const { members, leader, kind } = this.#handle.view();
    const alive = members.filter(({ status }) => status === 'alive');
    if (alive.length <= 1) return true;
    // A non-member does not learn who leads.
    return kind === 'non-member' ? !alive.some(({ tags }) => tags.get(TAG_ROLE) === 'voter') : leader === undefined;
  }
}
