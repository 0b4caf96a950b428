/**
 * Resolves the names given with `--join` and reports their addresses to the node. This happens at startup and whenever
 * the node loses contact with its cluster.
 */
import { backoffMs } from '../../base/backoff.ts';
import type { Logger } from '../../model/ports/logger.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import type { NodeEvent } from '../../model/node/node-event.ts';
import { TAG_ROLE } from '../../model/gossip/tags.ts';
import { resolveJoin } from './resolve-join.ts';

const RETRY_MIN_MS = 1_000;
const RETRY_MAX_MS = 15_000;
/** Events that may indicate that the node has lost contact with its cluster. */
const CONTACT_LOSS_EVENTS: ReadonlySet<NodeEvent['kind']> = new Set(['memberLeft', 'memberFailed', 'leaderLost']);

export class JoinRetrier {
  readonly #handle: NodeHandle;
  readonly #names: readonly string[];
  readonly #logger: Logger;
  readonly #resolve: (names: readonly string[]) => ReturnType<typeof resolveJoin>;
  /**
   * The problems that were last logged, or an empty string while all names resolve. They are logged again only when
   * they change.
   */
  #logged = '';
  /** The timer for the next attempt. It is undefined while an attempt is in progress or none is needed. */
  #timer: NodeJS.Timeout | undefined;
  #isResolving = false;
  /** The number of retries scheduled since startup or since contact was last lost. */
  #retries = 0;
  #unsubscribe: (() => void) | undefined;
  #isStopped = false;

  /** `resolve` overrides the default resolver, {@link resolveJoin}. */
  constructor(handle: NodeHandle, names: readonly string[], logger: Logger, resolve: typeof resolveJoin = resolveJoin) {
    this.#resolve = resolve;
    this.#handle = handle;
    this.#names = names;
    this.#logger = logger;
  }

  start(): void {
    // Report the names immediately, because resolving them may take a while.
    const named = this.#names.map((name) => ({ name, addresses: [] }));
    this.#handle.discovered({ gossip: [], searched: false, named });
    this.#unsubscribe = this.#handle.subscribe(({ kind }) => {
      if (CONTACT_LOSS_EVENTS.has(kind)) this.#onLoss();
    });
    void this.#attempt();
  }

  stop(): void {
    this.#isStopped = true;
    this.#unsubscribe?.();
    clearTimeout(this.#timer);
  }

  /** Schedules an attempt. The delay gives a normal election time to finish, and coalesces bursts of member events. */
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
      if (this.#isLost() || this.#logged !== '') void this.#attempt();
    }, retryMs);
  }

  async #attempt(): Promise<void> {
    this.#isResolving = true;
    const { endpoints, failures, named } = await this.#resolve(this.#names);
    this.#isResolving = false;
    if (this.#isStopped) return;
    if (failures.join() !== this.#logged) for (const text of failures) this.#logger.log('warn', 'join', { text });
    this.#logged = failures.join();
    this.#handle.discovered({ gossip: endpoints, searched: false, named });
    this.#schedule(this.#retries);
  }

  /**
   * Returns whether the node has lost contact with its cluster. Having other live members does not rule this out,
   * because non-voters can still see each other after all voters are gone.
   */
  #isLost(): boolean {
    const { members, leader, kind } = this.#handle.view();
    const alive = members.filter(({ status }) => status === 'alive');
    if (alive.length <= 1) return true;
    // A non-member does not know which node is the leader.
    return kind === 'non-member' ? !alive.some(({ tags }) => tags.get(TAG_ROLE) === 'voter') : leader === undefined;
  }
}
