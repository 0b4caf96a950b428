/** Reports the conditions that need an operator to an application that embeds a node. */
import { configWarnings, type NodeConfig } from '../../config/node-config.ts';
import type { NodeEvent } from '../../model/node/node-event.ts';
import type { NodeView } from '../../model/node/node-view.ts';
import type { Logger } from '../../model/ports/logger.ts';
import { waitingText } from '../../model/text/waiting-text.ts';
import { isSecuredNode } from '../log/start-facts.ts';
import { emitWarning } from '../../io/process-warning.ts';
import { formatLine } from '../../model/text/log-text.ts';
import { errorMessage } from '../../model/text/error-text.ts';

/** The number of distinct process warnings for each kind of log event, so that one kind cannot crowd out the others. */
const WARNINGS_MAX = 32;
/** Log events that other programs cause, or that are normal while nodes start and stop. */
const ROUTINE_EVENTS: readonly string[] = ['malformedConnection', 'httpGarbage', 'callsCut', 'join', 'leave'];
/** Counts and durations, which vary between reports of the same condition. Names and addresses do not match. */
const AMOUNTS = /(?<=^|[ (])\d+(?:\.\d+)?(?:ms|s|m\d*s?|h\d*m?|%)?(?=[ ,;)]|[.:](?!\S)|$)/g;
/** How long the node must have been waiting before it is reported. Elections and restarts take less time. */
const WAITING_MS = 15_000;

/**
 * Returns a logger that emits each distinct warning or error once, as a process warning. Once `stopping` is aborted,
 * background work fails as a matter of course, so only errors and an unclean stop are reported.
 */
export function processWarningLogger(stopping?: AbortSignal): Logger {
  const emitted = new Map<string, Set<string>>();
  const logger: Logger = {
    child: () => logger,
    log: (level, event, fields) => {
      const { text, error } = fields;
      if ((level !== 'warn' && level !== 'error') || ROUTINE_EVENTS.includes(event)) return;
      if (stopping?.aborted === true && level === 'warn' && event !== 'stopped') return;
      const message = String(
        text ?? (error === undefined ? formatLine(event, fields) : `${event}: ${errorMessage(error)}`),
      );
      const seen = emitted.get(event) ?? new Set<string>();
      const condition = message.replace(AMOUNTS, '#');
      if (seen.has(condition) || seen.size >= WARNINGS_MAX) return;
      emitted.set(event, seen.add(condition));
      emitWarning(message);
    },
  };
  return logger;
}

interface ObservedNode {
  readonly config: NodeConfig;
  readonly dataDir: string | undefined;
  view(): NodeView;
  now(): number;
}

/** Logs risky settings, and the events that an operator must act on. */
export class OperatorWarnings {
  readonly #node: ObservedNode;
  readonly #logger: Logger;
  readonly #areEventsLogged: boolean;
  #waitTimer: NodeJS.Timeout | undefined;

  /** With `areEventsLogged`, only settings and long waits are left to report. */
  constructor(node: ObservedNode, logger: Logger, { areEventsLogged }: { readonly areEventsLogged: boolean }) {
    this.#node = node;
    this.#logger = logger;
    this.#areEventsLogged = areEventsLogged;
  }

  onStarted(): void {
    const { config } = this.#node;
    const isSecured = isSecuredNode(this.#node.view());
    for (const text of configWarnings(config, { isSecured })) this.#logger.log('warn', 'setting', { text });
  }

  onEvent(event: NodeEvent): void {
    if (event.kind === 'waiting' || event.kind === 'stopped') clearTimeout(this.#waitTimer);
    if (event.kind === 'waiting') this.#waitTimer = setTimeout(() => this.#reportWait(), WAITING_MS).unref();
    const text = this.#areEventsLogged ? undefined : this.#describe(event);
    if (text !== undefined) this.#logger.log('warn', event.kind, { text });
  }

  #reportWait(): void {
    const { waiting } = this.#node.view();
    if (waiting === undefined || waiting.reason === 'conflict') return;
    this.#logger.log('warn', 'waiting', { text: waitingText(waiting, this.#node.now() - waiting.since) });
  }

  #describe(event: NodeEvent): string | undefined {
    switch (event.kind) {
      case 'warning':
        return event.text;
      case 'clusterConflict':
        return event.advice ?? `${event.node} belongs to another cluster with the same name: ${event.theirs}`;
      case 'storageRoomChanged':
        if (event.room === 'enough') return undefined;
        return `the disk containing ${this.#node.dataDir} is ${event.room === 'low' ? 'nearly ' : ''}full: free disk space`;
      case 'ailmentChanged':
        return event.ailment === 'disk' ? `writes to ${this.#node.dataDir} are stalling: check the disk` : undefined;
      case 'stopped':
        return event.exitCode === 0 ? undefined : `the node has stopped: ${event.reason}`;
      default:
        return undefined;
    }
  }
}
