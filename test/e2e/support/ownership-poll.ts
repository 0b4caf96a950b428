/**
 * Polls every node for its ownership of a sample of shards, and determines from the responses whether two nodes ever
 * owned a shard at the same time.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { ManagementClient } from '../../../src/client.ts';
import { until } from '../../support/until.ts';
import type { NodeProcess } from './node-process.ts';

/**
 * The result of querying one node about one shard. The result was true at some point between `sentAt` and `receivedAt`.
 */
export interface Answer {
  readonly node: string;
  readonly shard: number;
  /** The value of `performance.now()` in this process. */
  readonly sentAt: number;
  readonly receivedAt: number;
  readonly owned: boolean;
  readonly epoch: number;
}

const BETWEEN_ROUNDS_MS = 25;
/** The timeout is longer than any pause, because a paused node responds when it resumes. */
const QUERY_TIMEOUT_MS = 60_000;

export class OwnershipPoll implements AsyncDisposable {
  readonly answers: Answer[] = [];
  readonly #shards: readonly number[];
  readonly #lanes: Promise<void>[] = [];
  #isOver = false;

  constructor(nodes: readonly NodeProcess[], shards: readonly number[]) {
    this.#shards = shards;
    for (const node of nodes) this.add(node);
  }

  /** Adds a node to the poll until it exits. */
  add(node: NodeProcess): void {
    this.#lanes.push(this.#lane(node));
  }

  /** Sends one query for each sampled shard, outside the regular rounds, and resolves with the responses. */
  async askOnce(node: NodeProcess, by?: ManagementClient): Promise<Answer[]> {
    const client = by ?? (await node.client());
    const asked = this.#shards.map(async (shard): Promise<Answer> => {
      const sentAt = performance.now();
      const { owned, epoch } = await client.owns(shard, { timeoutMs: QUERY_TIMEOUT_MS });
      return { node: node.id, shard, sentAt, receivedAt: performance.now(), owned, epoch: Number(epoch) };
    });
    const answers = await Promise.all(asked);
    this.answers.push(...answers);
    return answers;
  }

  /**
   * Resolves when, for each sampled shard, a query sent after this call has found one of the `by` nodes serving it.
   * Rejects after a long timeout.
   */
  async servedBy(by: readonly NodeProcess[]): Promise<void> {
    const since = performance.now();
    const ids = new Set(by.map(({ id }) => id));
    const look = (): true | string => {
      const yes = this.answers.filter(({ owned, sentAt, node }) => owned && sentAt > since && ids.has(node));
      const served = new Set(yes.map(({ shard }) => shard));
      return served.size === this.#shards.length || `only ${[...served].join()}`;
    };
    await until(`${[...ids].join()} serve every shard`, look, QUERY_TIMEOUT_MS);
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    await Promise.all(this.#lanes);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }

  async #lane(node: NodeProcess): Promise<void> {
    while (!this.#isOver && node.isRunning) {
      // A killed node leaves its queries unanswered, and the loop ends when the node has exited.
      await this.askOnce(node).catch(() => undefined);
      await sleep(BETWEEN_ROUNDS_MS);
    }
  }
}

/**
 * Returns every pair of responses that proves that a shard had two owners. A response is true at some point between the
 * request and its arrival, and a paused node's last response arrives late, so overlap alone proves nothing. A conflict
 * is either one epoch with two owners, or a positive response to a request that was sent after a positive response with
 * a newer epoch had arrived.
 */
export function conflicts(answers: readonly Answer[]): string[] {
  const found: string[] = [];
  const yes = answers.filter(({ owned }) => owned);
  for (const shard of new Set(yes.map((answer) => answer.shard))) {
    const ofShard = yes.filter((answer) => answer.shard === shard);
    /** The first response to arrive for each epoch. */
    const firsts = new Map<number, Answer>();
    for (const answer of [...ofShard].sort((a, b) => a.receivedAt - b.receivedAt)) {
      const first = firsts.get(answer.epoch);
      if (first === undefined) firsts.set(answer.epoch, answer);
      else if (first.node !== answer.node) found.push(`${formatClaim(first)}, but ${formatClaim(answer)}`);
    }
    for (const answer of ofShard) {
      for (const newer of firsts.values()) {
        if (newer.epoch > answer.epoch && newer.receivedAt < answer.sentAt)
          found.push(`${formatClaim(newer)}, then ${formatClaim(answer)}`);
      }
    }
  }
  return found;
}

function formatClaim({ node, shard, epoch, sentAt, receivedAt }: Answer): string {
  return `${node} owns shard ${shard} in epoch ${epoch} (asked ${sentAt.toFixed(1)}, answered ${receivedAt.toFixed(1)})`;
}
