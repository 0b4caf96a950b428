/** Observes the node's health periodically, publishes the report in a tag, and logs the problems that persist. */
import { setMaxListeners } from 'node:events';
import type { NodeHandle } from '../../api/node-handle.ts';
import { ClockSteps } from '../../io/clock-steps.ts';
import { probeTcp } from '../../io/transport/tcp-probe.ts';
import { contained, type ReportFailure } from '../../model/node/contained-failures.ts';
import { formatHealthReport } from '../../model/health/health-report.ts';
import { type MemberFacts, memberFactsOf } from '../../model/health/member-facts.ts';
import { nodeIdOf } from '../../model/ids.ts';
import { type NodeLocation, parseHostName } from '../../model/node/node-location.ts';
import type { NodeView } from '../../model/node/node-view.ts';
import type { Logger } from '../../model/ports/logger.ts';
import { TAG_HEALTH, TAG_HOST } from '../../model/gossip/tags.ts';
import { observedProblems } from '../../model/health/verdict.ts';
import { type ClockCheckOptions, type ClockComparison, compareClocks, SAME_TIME } from './clock-check.ts';
import type { PeerDiscovery } from './discovered-peers.ts';
import { HealthObserver, type HealthSample, watchedPeers } from './health-observer.ts';
import { PortChecks } from './port-checks.ts';
import { SecretCheck } from './secret-check.ts';
import type { JobMonitor } from './job-monitor.ts';
import type { TaskMonitor } from './task-monitor.ts';
import { errorMessage } from '../../model/text/error-text.ts';

const SAMPLE_MS = 1_000;
/** The interval while nothing is wrong. Sampling every second would add measurably to an idle node's CPU time. */
const HEALTHY_SAMPLE_MS = 3_000;
/** A report is logged once it has been unchanged for this long, which gives gossip time to detect a dead host. */
const LOG_AFTER_MS = 5_000;
/** The interval between comparisons of the clock with those of other nodes. */
const CLOCK_CHECK_MS = 30_000;
/** The interval while the node has no leader, or its clock blocks TLS. */
const SUSPECT_CLOCK_CHECK_MS = 5_000;

export interface HealthMonitorOptions extends ClockCheckOptions {
  readonly handle: Pick<NodeHandle, 'view' | 'stats' | 'now' | 'setTags' | 'subscribe'>;
  readonly jobs: Pick<JobMonitor, 'poll' | 'problems'>;
  readonly tasks: Pick<TaskMonitor, 'poll' | 'sets'>;
  readonly contactWith: HealthSample['contactWith'];
  readonly discovery: PeerDiscovery;
  /** Reads where the other nodes last ran. It never rejects. */
  readonly readLocations: () => Promise<readonly NodeLocation[]>;
  readonly logger: Logger;
  readonly reportFailure: ReportFailure;
}

export class HealthMonitor implements Disposable {
  readonly #options: HealthMonitorOptions;
  readonly #stop: AbortController = new AbortController();
  readonly #ports: PortChecks = new PortChecks((to) => probeTcp(to, this.#stop.signal));
  readonly #secrets: SecretCheck = new SecretCheck(this.#stop.signal);
  readonly #observer: HealthObserver;
  readonly #clockSteps: ClockSteps;
  #timer: NodeJS.Timeout | undefined;
  #intervalMs = 0;
  #published: string | undefined;
  #publishing: Promise<unknown> = Promise.resolve();
  #logAt = Number.POSITIVE_INFINITY;
  #logged: readonly string[] = [];
  #locations: readonly NodeLocation[] = [];
  #clockCheckedAt: number = Number.NEGATIVE_INFINITY;
  #clock: ClockComparison = SAME_TIME;

  constructor(options: HealthMonitorOptions) {
    this.#options = options;
    this.#observer = new HealthObserver(this.#ports, options.discovery);
    this.#clockSteps = new ClockSteps(options.wall);
    setMaxListeners(0, this.#stop.signal);
    const { failures } = this.#observer.activity;
    const unsubscribe = options.handle.subscribe((event) => failures.onEvent(event, options.handle.now()));
    this.#stop.signal.addEventListener('abort', unsubscribe);
    this.#sampleEvery(HEALTHY_SAMPLE_MS);
  }

  /** Tests the ports of the watched peers now. Resolves when the node's tag includes the results. */
  async probe(): Promise<void> {
    this.#sample(true);
    await this.#ports.settled();
    this.#sample(false);
    await this.#publishing;
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
    this.#stop.abort();
  }

  #sampleEvery(intervalMs: number): void {
    if (intervalMs === this.#intervalMs) return;
    this.#intervalMs = intervalMs;
    clearInterval(this.#timer);
    const sample = contained(this.#options.reportFailure, 'observing health', () => this.#sample(false));
    this.#timer = setInterval(sample, intervalMs).unref();
  }

  #sample(isRequested: boolean): void {
    if (this.#stop.signal.aborted) return;
    const { handle, contactWith, logger, jobs, tasks, reportFailure } = this.#options;
    const view = handle.view();
    const now = handle.now();
    jobs.poll().catch((error: unknown) => reportFailure(error, 'observing queues and schedules'));
    tasks.poll().catch((error: unknown) => reportFailure(error, 'observing task sets'));
    this.#checkClockIfDue(view, now);
    const lastSeen = this.#locateAbsentVoters(view);
    const report = this.#observer.observe({
      view,
      stats: handle.stats(),
      now,
      contactWith,
      isRequested,
      jobs: jobs.problems,
      taskSets: tasks.sets,
      clock: this.#clock,
      otherSecret: this.#secrets.findOtherSecrets(view, lastSeen, now),
      lastSeen,
    });
    const text = formatHealthReport(report);
    this.#sampleEvery(text === undefined && !this.#observer.hasConditions ? HEALTHY_SAMPLE_MS : SAMPLE_MS);
    if (text === this.#published) {
      if (now >= this.#logAt) this.#log(view);
      return;
    }
    this.#published = text;
    this.#logAt = now + LOG_AFTER_MS;
    this.#publishing = handle.setTags(new Map([[TAG_HEALTH, text]])).catch((error: unknown) => {
      if (this.#stop.signal.aborted) return;
      logger.log('warn', 'health', { text: `failed to publish the health report "${text}": ${errorMessage(error)}` });
    });
  }

  #checkClockIfDue(view: NodeView, now: number): void {
    const isSuspect = this.#clock.blocksTls || (view.leader === undefined && view.role !== 'NonMember');
    if (this.#clockSteps.take()) this.#clock = SAME_TIME;
    else if (now - this.#clockCheckedAt < (isSuspect ? SUSPECT_CLOCK_CHECK_MS : CLOCK_CHECK_MS)) return;
    const peers = watchedPeers(view).filter(({ status }) => status === 'alive');
    if (peers.length > 0) this.#clockCheckedAt = now;
    compareClocks(peers, this.#options)
      .then((clock) => {
        const isNews = clock.blocksTls && !this.#clock.blocksTls;
        this.#clock = clock;
        // Until the report says so, the node's advice blames the network.
        if (isNews) this.#sample(false);
      })
      .catch((error: unknown) => this.#options.reportFailure(error, 'comparing clocks'));
  }

  /**
   * A node that starts while a voter is down does not learn of it from gossip. Only the leader reports these voters,
   * because a node without one names them in what it is waiting for.
   */
  #locateAbsentVoters({ role, configuration, members }: NodeView): NodeLocation[] {
    const voters = role === 'Leader' ? configuration.voters.map(nodeIdOf) : [];
    const unseen = voters.filter((voter) => !members.some(({ name }) => name === voter));
    const known = this.#locations.filter(({ node }) => unseen.includes(node));
    if (known.length < unseen.length)
      void this.#options.readLocations().then((locations) => {
        this.#locations = locations;
      });
    const down = voters.flatMap((node) => {
      const member = members.find(({ name }) => name === node);
      if (member?.status !== 'failed' && member?.status !== 'left') return [];
      return { node, gossip: member.address, hostName: parseHostName(member.tags.get(TAG_HOST)) };
    });
    return [...known, ...down];
  }

  #log(view: NodeView): void {
    const { logger } = this.#options;
    // A peer's clock explains why this node sees it lag.
    const isRelevant = ({ name, report }: MemberFacts): boolean =>
      name === view.id || (report?.untimely.length ?? 0) > 0;
    const members = memberFactsOf(view).map((one) => (isRelevant(one) ? one : { ...one, report: undefined }));
    const texts = this.#published === undefined ? [] : observedProblems(members);
    for (const text of texts) if (!this.#logged.includes(text)) logger.log('warn', 'health', { text });
    if (texts.length === 0 && this.#logged.length > 0)
      logger.log('info', 'health', { text: 'this node no longer observes the problems that it reported' });
    this.#logged = texts;
    this.#logAt = Number.POSITIVE_INFINITY;
  }
}
