/** Renders the metrics pages with prom-client. Only a node that serves metrics loads this module. */
import { Registry, type RegistryContentType } from 'prom-client';
import { registerClusterfunk } from './clusterfunk.ts';
import { Families, type Reading } from './families.ts';
import { registerHealth } from './health.ts';
import { registerKv } from './kv.ts';
import { registerLiveness } from './liveness.ts';
import { registerLoop } from './loop.ts';
import type { MetricsFormat, RenderedMetrics } from './metrics-source.ts';
import { registerNode } from './node.ts';
import { registerPeers } from './peers.ts';
import { registerProcess } from './process.ts';
import { registerRaft } from './raft.ts';
import { registerEntities } from './entities.ts';
import { registerTasks } from './tasks.ts';
import { registerRecipes } from './recipes.ts';
import { registerRouting } from './routing.ts';
import { registerSerf } from './serf.ts';
import { registerServices } from './services.ts';
import { registerSharding } from './sharding.ts';
import { registerTiming } from './timing.ts';
import { registerStorage } from './storage.ts';
import { registerSwim } from './swim.ts';

export class MetricPages {
  /** One registry per format, because prom-client permanently renames counters when it writes OpenMetrics. */
  readonly #registries: Map<MetricsFormat, Registry> = new Map();
  readonly #clusterfunk: Registry = new Registry();
  readonly #read: () => Reading;

  /** `read` returns the snapshot for the current scrape. */
  constructor(read: () => Reading) {
    this.#read = read;
    registerClusterfunk(new Families(this.#clusterfunk, read));
  }

  write(page: MetricsFormat | 'clusterfunk'): Promise<RenderedMetrics> {
    return renderRegistry(page === 'clusterfunk' ? this.#clusterfunk : this.#registryOf(page));
  }

  #registryOf(format: MetricsFormat): Registry {
    const held = this.#registries.get(format);
    if (held !== undefined) return held;
    const registry = new Registry();
    if (format === 'openmetrics') asOpenMetrics(registry);
    const families = new Families(registry, this.#read);
    const groups = [
      registerNode,
      registerHealth,
      registerSwim,
      registerSerf,
      registerRaft,
      registerKv,
      registerSharding,
      registerTiming,
      registerLiveness,
      registerStorage,
      registerPeers,
      registerLoop,
      registerServices,
      registerRouting,
      registerEntities,
      registerTasks,
      registerRecipes,
    ];
    for (const register of groups) register(families);
    registerProcess(registry, families);
    this.#registries.set(format, registry);
    return registry;
  }
}

async function renderRegistry(registry: Registry): Promise<RenderedMetrics> {
  return { contentType: registry.contentType, body: await registry.metrics() };
}

/**
 * Switches a registry to OpenMetrics. prom-client's typings tie a registry to one format, but its implementation
 * supports both.
 */
function asOpenMetrics(registry: Registry<RegistryContentType>): void {
  registry.setContentType(Registry.OPENMETRICS_CONTENT_TYPE);
}
