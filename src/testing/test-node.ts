/** A `FunkNode` in a test cluster, together with the controls that the cluster uses for it. */
import { hostOf } from '../api/node-host.ts';
import { checkCall, optional } from '../base/arguments.ts';
import type { NodeConfig } from '../config/node-config.ts';
import type { Environment, SimulatedEntities } from '../entities/environment.ts';
import { FunkNode, type FunkNodeHooks } from '../node/library/funk-node.ts';
import { HOOKS } from '../node/library/node-arguments.ts';
import type { CreateRunner, SimulatedRunner } from '../node/node-runner.ts';
import type { ContextDependencies, SimulatedRecipes } from '../recipes/context.ts';
import { NodeStore } from '../recipes/store/node-store.ts';
import type { StoreNode } from '../recipes/store/node-watches.ts';
import type { Clocks } from '../recipes/lease-clock.ts';
import { type NodeSetup, refusePromise } from './cluster-options.ts';
import { SimulatedEntityNetwork } from './entity-network.ts';
import { NodeProcess, type ProcessEnvironment } from './node-process.ts';
import type { Schedules } from './schedules.ts';
import { TaskTimers } from './task-timers.ts';
import { TestContext } from './test-context.ts';
import { QueuedStore } from '../recipes/store/queued-store.ts';

export class TestNode {
  readonly node: FunkNode;
  readonly environment: ProcessEnvironment;
  readonly contexts: Set<TestContext> = new Set();
  readonly taskTimers: TaskTimers;
  readonly #hooks: FunkNodeHooks = {};
  readonly #handle: Promise<StoreNode>;
  #process: NodeProcess | undefined;
  #isEnded = false;

  constructor(config: NodeConfig, environment: ProcessEnvironment, schedules: Schedules) {
    this.environment = environment;
    this.taskTimers = new TaskTimers(environment.clusterClock, environment.clock);
    const createRunner: CreateRunner = (settings, hooks) => {
      const process = new NodeProcess(settings, hooks, environment);
      this.#process = process;
      if (this.#isEnded) process.end('the test cluster was stopped', 0);
      return process;
    };
    const node = new FunkNode(config, this.#hooks);
    const host = hostOf<SimulatedRunner & SimulatedEntities & SimulatedRecipes>(node);
    this.#handle = new Promise((resolve) => host.whenStarted(() => resolve(host.handle() as StoreNode)));
    host.simulation = {
      createRunner,
      taskTimers: this.taskTimers,
      createEntityEnvironment: () => this.#createEntityEnvironment(),
      openRecipeContext: (options) => this.#openContext(options, schedules),
      inRealTime: (work) => environment.clusterClock.hold(work, new AbortController().signal),
    };
    const stop = node.stop.bind(node);
    this.node = Object.defineProperties(node, {
      id: { value: environment.id },
      stop: {
        writable: true,
        configurable: true,
        value: () => {
          environment.clock.resume();
          return environment.clusterClock.skip(stop());
        },
      },
    });
  }

  get hasStarted(): boolean {
    return this.#process !== undefined;
  }

  get isRunning(): boolean {
    return this.#process?.loop.isStopped === false;
  }

  /** Whether the node is running and not paused. */
  get isActive(): boolean {
    return this.isRunning && !this.environment.clock.isPaused;
  }

  /** Attaches the application to the node, which has not started yet. */
  setUp(setup: NodeSetup | undefined): void {
    const hooks: unknown = setup?.(this.node);
    refusePromise(hooks, 'options.setup');
    checkCall({ 'the result of options.setup': optional(HOOKS) }, hooks);
    const { logger, onAcquire, onRelease, onLost, onResume, servesBeforeAcquired, preparesForResize } = (hooks ??
      {}) as FunkNodeHooks;
    Object.assign(this.#hooks, {
      logger,
      onAcquire,
      onRelease,
      onLost,
      onResume,
      servesBeforeAcquired,
      preparesForResize,
    });
  }

  createStore(): NodeStore {
    return new NodeStore(() => this.#handle, this.environment.clock);
  }

  /** Terminates the node and its recipes as if their process had died, without releasing anything in the store. */
  end(reason: string, exitCode: number): void {
    this.#isEnded = true;
    this.#process?.end(reason, exitCode);
    for (const context of this.contexts) void context.close(0);
  }

  get #applicationClocks(): Clocks {
    const { clock, clusterClock } = this.environment;
    return {
      monotonic: () => clock.monotonic() + clusterClock.jumpedMs,
      wall: () => clock.wall() + clusterClock.jumpedMs,
    };
  }

  #createEntityEnvironment(): Environment {
    const { clock } = this.environment;
    const network = new SimulatedEntityNetwork(this.environment, () => this.node.view());
    return {
      timers: clock,
      wall: this.#applicationClocks.wall,
      network,
      openMapSource: async () => network.openMapSource(),
    };
  }

  #openContext(options: Pick<ContextDependencies, 'namespace' | 'ttlSeconds'>, schedules: Schedules): TestContext {
    const { clock, clusterClock } = this.environment;
    const context = new TestContext(
      { ...options, store: new QueuedStore(this.createStore(), clock), clocks: clock, timers: clock },
      { node: this.node, schedules, clocks: this.#applicationClocks, clusterClock },
    );
    this.contexts.add(context);
    if (this.#isEnded) void context.close();
    return context;
  }
}
