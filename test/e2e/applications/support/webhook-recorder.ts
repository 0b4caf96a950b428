/**
 * Plays the webhook service's customers, and judges the history of its calls. It uses nothing of funknode, and knows only
 * when each call began and ended on the machine's monotonic clock.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';

/** `load` and `save` are a run's calls. The fields after `to` describe what a call has written or seen. */
export interface Call {
  readonly call: 'put' | 'update' | 'rewind' | 'pause' | 'resume' | 'delete' | 'get' | 'load' | 'save' | 'delivery';
  readonly key: string;
  /** `refused` means that the call reported no effect. After `unknown`, it may take effect at any time. */
  readonly outcome: 'done' | 'refused' | 'unknown';
  readonly from: number;
  readonly to: number;
  /** The topic that an update adds. */
  readonly topic?: string;
  readonly account?: string | undefined;
  readonly topics?: readonly string[] | undefined;
  /** The rewind that a state descends from. */
  readonly ticket?: string | undefined;
}

export type Findings = Record<'lostEdits' | 'revivedTasks' | 'fencedWrites' | 'runsInPause', Call[]>;

export class WebhookRecorder implements AsyncDisposable {
  readonly deliveries: Call[] = [];
  readonly #server = createServer((request, response) => {
    void text(request).then(
      (key) => {
        const at = Number(process.hrtime.bigint()) / 1e6;
        this.deliveries.push({ call: 'delivery', key, outcome: 'done', from: at, to: at });
        setTimeout(() => response.end(), 40);
      },
      () => response.destroy(),
    );
  });

  /** Resolves with the customers' URL. */
  async listen(): Promise<string> {
    await once(this.#server.listen(0, '127.0.0.1'), 'listening');
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}/`;
  }

  judge(calls: readonly Call[]): Findings {
    const findings: Findings = { lostEdits: [], revivedTasks: [], fencedWrites: [], runsInPause: [] };
    for (const history of Map.groupBy([...calls, ...this.deliveries], ({ key }) => key).values())
      judgeKey(history, findings);
    return findings;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#server.closeAllConnections();
    await this.#server[Symbol.asyncDispose]();
  }
}

function precedes(first: Call | undefined, second: Call): boolean {
  return first?.outcome === 'done' && first.to < second.from;
}

function judgeKey(history: readonly Call[], findings: Findings): void {
  const calls = Object.groupBy(history, ({ call }) => call);
  const { put: puts = [], update: updates = [], rewind: rewinds = [], delete: deletes = [] } = calls;
  const pauses = (calls.pause ?? []).map((pause) => {
    const later = (calls.resume ?? []).filter((resume) => !precedes(resume, pause));
    return { pause, endsAt: Math.min(...later.map(({ from }) => from)) };
  });
  for (const seen of history.filter(({ outcome }) => outcome === 'done')) {
    const { call, account, topics, ticket } = seen;
    const put = puts.find((one) => one.account === account);
    const isReplaced = (source: Call | undefined, by: readonly Call[]): boolean =>
      by.some((change) => precedes(source, change) && precedes(change, seen));

    const earlier = updates.filter((update) => update.account === account && precedes(update, seen));
    if (
      topics !== undefined &&
      (new Set(topics).size < topics.length || earlier.some((one) => !topics.includes(one.topic ?? '')))
    )
      findings.lostEdits.push(seen);

    if (account !== undefined && call !== 'put' && (put === undefined || isReplaced(put, deletes)))
      findings.revivedTasks.push(seen);

    // A save or a read that began after a rewind must not have the state from before it.
    const source = ticket === undefined ? put : rewinds.find((one) => one.ticket === ticket);
    if (['save', 'load', 'get'].includes(call) && account !== undefined && isReplaced(source, [...rewinds, ...deletes]))
      findings.fencedWrites.push(seen);

    const isWork = call === 'delivery' || call === 'save';
    if (
      isWork &&
      pauses.some(({ pause, endsAt }) => pause.outcome === 'done' && pause.to < seen.to && seen.to < endsAt)
    )
      findings.runsInPause.push(seen);
  }
}
