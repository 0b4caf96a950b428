/** A simulated node with its application, which either embeds the node or attaches to it with the real client. */
import { EventEmitter } from 'node:events';
import { loadProtos } from '../../../src/api/management/protos.ts';
import { UnreachableError } from '../../../src/client/client-errors.ts';
import type { OwnConnection } from '../../../src/client/own-connector.ts';
import type { OwnRequest } from '../../../src/gen/funk/v1/OwnRequest.ts';
import type { OwnResponse } from '../../../src/gen/funk/v1/OwnResponse.ts';
import { formatHealthReport } from '../../../src/model/health/health-report.ts';
import type { NodeId } from '../../../src/model/ids.ts';
import type { Logger } from '../../../src/model/ports/logger.ts';
import { TAG_HEALTH } from '../../../src/model/gossip/tags.ts';
import { ApplicationHost } from '../../../src/node/ownership/attached-application.ts';
import { HealthObserver } from '../../../src/node/health/health-observer.ts';
import { PortChecks } from '../../../src/node/health/port-checks.ts';
import { ShardOwner } from '../../../src/node/library/own-shards.ts';
import { checkOwnership } from '../../../src/node/library/shard-api.ts';
import { hookCalls } from '../../../src/node/library/shard-hooks.ts';
import type { LocalNodeHandle } from '../../../src/node/local-node-handle.ts';
import type { NodeRunnerHooks } from '../../../src/node/node-runner.ts';
import { Ownerships } from '../../../src/node/ownership/ownerships.ts';
import { resolveTestNodeConfig, type TestNodeOptions } from '../../../src/testing/cluster-options.ts';
import { NodeData } from '../../../src/testing/node-data.ts';
import { NodeProcess } from '../../../src/testing/node-process.ts';
import { ProcessClock } from '../../../src/testing/process-clock.ts';
import { Counters, type Job } from './counters.ts';
import type { World } from './world.ts';

export const VOTERS = 3;
const SILENT: Logger = { log: () => undefined, child: () => SILENT };
const IN_CONTACT = { respondsToRaft: true, renewsLease: true, missesGossipPings: false, missesLivenessPings: false };

export interface HostOptions {
  readonly index: number;
  readonly isAttached: boolean;
  /** Default: true. */
  readonly preparesForResize?: boolean;
  readonly node: TestNodeOptions;
  readonly hookMs: (hook: 'acquire' | 'release') => number;
  readonly data?: NodeData | undefined;
}

export class Host {
  readonly id: NodeId;
  readonly options: HostOptions;
  readonly handle: LocalNodeHandle;
  readonly clock: ProcessClock;
  readonly applicationClock: ProcessClock;
  counters: Counters;
  /** Whether `onAcquire` rejects. */
  isFailing = false;
  isDrained = false;
  readonly #world: World;
  readonly #process: NodeProcess;
  readonly #ownerships: Ownerships;
  readonly #attachments: ApplicationHost | undefined;
  #client: ShardOwner | undefined;
  #disconnect: (() => void) | undefined;

  constructor(world: World, options: HostOptions) {
    const { index, isAttached, data = new NodeData(world.random) } = options;
    const isVoter = index < VOTERS;
    const isFounder = index === 0 && options.data === undefined;
    this.#world = world;
    this.id = `n${index}` as NodeId;
    this.options = { ...options, data: isVoter ? data : undefined };
    this.clock = new ProcessClock(world.clock);
    this.applicationClock = isAttached ? new ProcessClock(world.clock) : this.clock;
    this.counters = this.#createCounters();
    this.#ownerships = new Ownerships(this.counters.hooks);
    const role = isVoter ? 'voter' : 'non-voter';
    const config = resolveTestNodeConfig(
      { ...options.node, nodeId: this.id, role, minVoters: VOTERS } as object,
      index,
    );
    const ownerships = this.#ownerships;
    const hooks: NodeRunnerHooks = isAttached
      ? { onEvent: () => undefined, onRelease: async (call) => (await this.#attachments?.release(call)) ?? [] }
      : { ...hookCalls(this.counters.hooks, ownerships), ownerships, onEvent: (event) => ownerships.onEvent(event) };
    const others = Array.from({ length: VOTERS }, (_, i) => i).filter((i) => i !== index);
    this.#process = new NodeProcess({ ...config, ...(isAttached && { attachment: 'required' }) }, hooks, {
      ...{ id: this.id, host: addressOf(index), data, clock: this.clock },
      ...{ network: world.network, random: world.random, clusterClock: world.clock },
      ...(isFounder ? { seeds: [], initialVoters: VOTERS } : { seeds: others.map(addressOf) }),
    });
    const { loop, handle } = this.#process;
    this.handle = handle;
    if (!isAttached) return;
    const policy = { ownsShards: true, keepsShards: config.restartGraceMs > 0 };
    this.#attachments = new ApplicationHost({ loop, handle, logger: SILENT, onRenewal: () => undefined, ...policy });
    loop.subscribe((event) => this.#attachments?.onEvent(event));
  }

  get isRunning(): boolean {
    return !this.#process.loop.isStopped;
  }

  owns({ shard, shardCount }: Pick<Job, 'shard' | 'shardCount'>): number | undefined {
    if (this.options.isAttached) return this.#client?.owns(shard, { shardCount })?.epoch;
    return checkOwnership(this.handle, this.#ownerships, shard, { shardCount })?.epoch;
  }

  async start(): Promise<void> {
    await this.#process.start();
    this.#observeHealth(new HealthObserver(new PortChecks(async () => 'open')), undefined);
    if (this.options.isAttached) await this.startApplication();
  }

  async startApplication(): Promise<void> {
    const clock = this.applicationClock;
    this.counters = this.#createCounters();
    const connector = { connect: async () => this.#connect(), close: () => undefined };
    const dependencies = { clock, timers: clock, connector: () => connector };
    this.#client = new ShardOwner(dependencies, { ...this.counters.hooks, logger: SILENT }, {});
    await this.#client.start();
  }

  async stopApplication(): Promise<void> {
    await this.#client?.close();
  }

  killApplication(): void {
    this.#disconnect?.();
    this.applicationClock.resume();
    void this.#client?.close();
    this.#client = undefined;
  }

  async stop(): Promise<void> {
    await this.#attachments?.dismiss();
    await this.#process.stop();
    this.kill();
  }

  kill(): void {
    this.#process.end('killed', 137);
    this.killApplication();
    this.#attachments?.close();
  }

  #createCounters(): Counters {
    return new Counters({
      preparesForResize: this.options.preparesForResize,
      onProblem: (problem) => this.#world.problems.push(`${this.id}: ${problem}`),
      work: async (hook) => {
        const ms = this.options.hookMs(hook);
        if (ms > 0) await new Promise<void>((resolve) => this.applicationClock.after(ms, resolve));
        if (hook === 'acquire' && this.isFailing) throw new Error('the database is down');
      },
    });
  }

  #observeHealth(observer: HealthObserver, published: string | undefined): void {
    if (!this.isRunning) return;
    const { handle } = this;
    const sample = { view: handle.view(), stats: handle.stats(), now: handle.now(), isRequested: false };
    const report = observer.observe({ ...sample, contactWith: () => IN_CONTACT });
    const text = formatHealthReport({ ...report, responsive: [] });
    // It rejects only if the node is killed in the meantime.
    if (text !== published) handle.setTags(new Map([[TAG_HEALTH, text]])).catch(() => undefined);
    this.clock.after(1_000, () => this.#observeHealth(observer, text));
  }

  /** Stands in for gRPC. The messages are really encoded. */
  #connect(): OwnConnection {
    if (!this.isRunning || this.handle.view().state === 'Starting' || this.#attachments === undefined)
      throw new UnreachableError('connection refused');
    const { Own } = loadProtos().ownership;
    const events = new EventEmitter();
    const toNode = (run: () => void): void => void this.#world.deliver(() => this.clock.run(run));
    const toClient = (run: () => void): void => void this.#world.deliver(() => this.applicationClock.run(run));
    let isOpen = true;
    const end = (error?: Error): void => {
      if (!isOpen) return;
      isOpen = false;
      toClient(() => events.emit('end'));
      listener.onEnd(error);
    };
    const send = (response: OwnResponse, onSent?: () => void): void => {
      const bytes = Own.responseSerialize(response);
      if (isOpen) toClient(() => events.emit('data', Own.responseDeserialize(bytes)));
      if (onSent) this.clock.soon(onSent);
    };
    const write = (request: OwnRequest, onSent?: () => void): void => {
      toNode(() => {
        try {
          if (isOpen) listener.onMessage(Own.requestDeserialize(Own.requestSerialize(request)));
        } catch (error) {
          end(error as Error);
        }
      });
      onSent?.();
    };
    const listener = this.#attachments.attach({ peer: this.id, send, end });
    const disconnect = (): void => end(new Error('the application closed the stream'));
    this.#disconnect = disconnect;
    const stream = Object.assign(events, { write, cancel: () => toNode(disconnect) });
    return { address: this.id, stream: stream as unknown as OwnConnection['stream'], close: () => undefined };
  }
}

function addressOf(index: number): string {
  return `127.0.0.${index + 1}`;
}
