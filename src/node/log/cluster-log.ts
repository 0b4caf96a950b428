/** Logs to an application's logger what the `funknode` program logs about its node. */
import type { NodeConfig } from '../../config/node-config.ts';
import { packageVersion } from '../../io/package-version.ts';
import type { NodeEvent } from '../../model/node/node-event.ts';
import type { Logger } from '../../model/ports/logger.ts';
import type { Timers } from '../../model/ports/timers.ts';
import { type EventLog, type NarratedNode, Narrator } from './narrator.ts';
import { isSecuredNode, startFields } from './start-facts.ts';

interface LoggedNode extends NarratedNode {
  readonly config: NodeConfig;
}

export class ClusterLog {
  readonly #node: LoggedNode;
  readonly #log: EventLog;
  readonly #narrator: Narrator;
  #isRunning = false;

  /** Events are buffered until the start has succeeded or failed. */
  constructor(node: LoggedNode, logger: Logger, timers: () => Timers) {
    this.#node = node;
    this.#log = { say: (level, event, text, fields) => logger.log(level, event, { ...fields, text }) };
    this.#narrator = new Narrator(node, this.#log, timers);
  }

  onEvent(event: NodeEvent): void {
    this.#narrator.onEvent(event);
  }

  onStarted(): void {
    const { config, dataDir } = this.#node;
    const view = this.#node.view();
    const version = packageVersion();
    const fields = startFields({ version, config, view, dataDir, isSecured: isSecuredNode(view) });
    this.#log.say('info', 'started', `funknode ${version}: node ${view.id} of cluster ${view.clusterName}`, fields);
    this.#isRunning = true;
    this.#narrator.startLogging();
  }

  onStartFailed(): void {
    this.#narrator[Symbol.dispose]();
  }

  onStopping(): void {
    const { isStopping, hasStopped } = this.#narrator;
    this.#narrator.isStopping = true;
    if (this.#isRunning && !isStopping && !hasStopped) this.#log.say('info', 'stopping', 'leaving the cluster');
  }
}
