/** Lists the programs, and the conditions under which each one is compared. */
import * as cluster from './cluster-programs.ts';
import type { Link } from './links.ts';
import { type ComparedProgram, hotKey, manyKeys } from './program.ts';
import * as store from './store-programs.ts';

const DOWNLOADS = { perSecond: 30, durationMs: 40_000 };
/** These all start before the cluster changes, because a node that has stopped rejects new requests. */
const EARLY_DOWNLOADS = { ...DOWNLOADS, perSecond: 80, requestsMax: 20 };

const PROGRAMS: Readonly<Record<string, ComparedProgram>> = {
  management: cluster.management,
  reader: cluster.reader,
  'own-shards': cluster.ownShards,
  'kv-many': store.kvPut(manyKeys),
  'kv-hot': store.kvPut(hotKey, { timeoutMs: 2_000 }),
  'cas-hot': store.compareAndSet,
  'transaction-many': store.transaction(manyKeys),
  'transaction-hot': store.transaction(hotKey),
  'ephemeral-hot': store.ephemeral,
  'lock-many': store.lock(manyKeys, { perSecond: 40 }),
  'lock-hot': store.lock(hotKey, { perSecond: 15, burst: 5 }),
  'counter-hot': store.counter,
  'queue-put-hot': store.queuePut,
  'queue-work': store.queueWork,
  observe: store.observe,
  'connect-management': cluster.shortLived(cluster.management),
  'connect-reader': cluster.shortLived(cluster.reader),
  'connect-kv': cluster.shortLived(store.kvPut(manyKeys)),
  'connect-recipes': cluster.shortLived(store.transaction(manyKeys)),
  'http-short': cluster.http('short', manyKeys, { perSecond: 100 }),
  'http-long': cluster.http('long', manyKeys, { perSecond: 25 }),
  'http-download': cluster.http('download', manyKeys, DOWNLOADS),
  'leader-download': cluster.atLeader(cluster.http('download', manyKeys, EARLY_DOWNLOADS)),
  'grpc-short': cluster.grpcUnary,
  'grpc-long': cluster.grpcStream('long', { perSecond: 25 }),
  'grpc-download': cluster.grpcStream('download', DOWNLOADS),
  'shard-fetch': cluster.shardFetch,
  'shard-calls': cluster.shardCalls,
  'cluster-scheme': cluster.clusterScheme,
  'entities-many': cluster.entities(manyKeys),
  'entities-hot': cluster.entities(hotKey),
};

export function programNamed(name: string): ComparedProgram {
  const program = PROGRAMS[name];
  if (program === undefined) throw new Error(`there is no program named ${name}`);
  return program;
}

export interface Case {
  readonly program: string;
  readonly link: Link;
}

/** Cases that run at the same time on one cluster. */
export interface Batch {
  readonly cases: readonly Case[];
  readonly change: 'steady' | 'join' | 'stop';
  /** Programs that share the cluster send at a fraction of their full rate. */
  readonly isShared: boolean;
}

/** Batches that use the same cluster, one after another. */
export interface Stage {
  /** The `funknode` program, applications with embedded nodes, or a real etcd. */
  readonly servers: 'nodes' | 'apps' | 'etcd';
  readonly security: 'plain' | 'secured';
  /** The number of nodes before a join, and after a stop. */
  readonly size: number;
  /** Such stages run together, on all builds at once, and are not measured again. */
  readonly mostlyWaits?: boolean;
  readonly batches: readonly Batch[];
}

const over = (link: Link, programs: readonly string[]): Case[] => programs.map((program) => ({ program, link }));
const alone = (cases: readonly Case[]): Batch[] =>
  cases.map((one) => ({ cases: [one], change: 'steady', isShared: false }));
const together = (cases: readonly Case[], change: Batch['change'] = 'steady'): Batch => ({
  cases,
  change,
  isShared: true,
});

const LINKS: readonly Link[] = ['direct', 'nginx', 'haproxy', '10ms', '300ms'];
const RECIPES = ['lock-many', 'queue-work', 'observe'];
const HOT_RECIPES = ['transaction-hot', 'ephemeral-hot', 'lock-hot', 'counter-hot', 'queue-put-hot'];
const CLIENTS = ['management', 'kv-many', 'kv-hot', 'transaction-hot', ...RECIPES, 'reader', 'own-shards'];
const SCRIPTS = ['connect-management', 'connect-reader', 'connect-kv', 'connect-recipes'];
const ROUTED = ['http-short', 'grpc-short', 'http-long', 'grpc-long'];
const OWNER_CLIENTS = ['shard-fetch', 'shard-calls'];
const APPLICATION = [...over('direct', [...ROUTED, ...OWNER_CLIENTS]), ...over('embedded', ['entities-many'])];

const NODE_BATCHES: readonly Batch[] = [
  ...LINKS.map((link) => together(over(link, CLIENTS))),
  together(over('300ms', SCRIPTS)),
  together(over('direct', CLIENTS), 'join'),
  together(over('direct', CLIENTS), 'stop'),
];
const APPLICATION_BATCHES: readonly Batch[] = [
  together([...APPLICATION, ...over('direct', ['cluster-scheme'])]),
  together([...over('nginx', ROUTED), ...over('haproxy', ROUTED)]),
  // With the default window of HTTP/2, a link of 300 ms cannot carry `grpc-long`.
  together([...over('10ms', ROUTED), ...over('300ms', ['http-short', 'grpc-short', 'http-long'])]),
  together(APPLICATION, 'join'),
  together(APPLICATION, 'stop'),
];

const STAGES: readonly Stage[] = [
  {
    servers: 'nodes',
    security: 'plain',
    size: 3,
    batches: [
      ...alone(over('10ms', ['kv-many', 'kv-hot', 'cas-hot', 'transaction-many', ...HOT_RECIPES])),
      ...alone(over('nginx', ['management'])),
      ...NODE_BATCHES,
    ],
  },
  { servers: 'nodes', security: 'secured', size: 3, batches: NODE_BATCHES },
  {
    servers: 'apps',
    security: 'plain',
    size: 3,
    batches: [
      ...alone(over('embedded', ['entities-many', 'entities-hot', 'kv-hot', 'transaction-hot'])),
      ...alone(over('direct', ['http-short', 'grpc-short'])),
      ...APPLICATION_BATCHES,
    ],
  },
  { servers: 'apps', security: 'secured', size: 3, batches: APPLICATION_BATCHES },
  {
    servers: 'etcd',
    security: 'plain',
    size: 3,
    batches: [...alone(over('10ms', HOT_RECIPES)), together([...over('direct', RECIPES), ...over('nginx', RECIPES)])],
  },
  {
    servers: 'etcd',
    security: 'secured',
    size: 3,
    batches: [together([...over('direct', RECIPES), ...over('300ms', [...RECIPES, 'connect-recipes'])])],
  },
  ...(['join', 'stop'] as const).map(
    (change): Stage => ({
      servers: 'apps',
      security: 'plain',
      size: 1,
      mostlyWaits: true,
      batches: [together(over('direct', ['http-download', 'grpc-download', 'leader-download']), change)],
    }),
  ),
];

export function caseName({ servers, security }: Stage, { change, isShared }: Batch, { program, link }: Case): string {
  return [servers, security, isShared ? change : 'alone', link, program].join('/');
}

/** Returns filters that select the whole batch, because a case has less competition without the others. */
export function batchFilters(stage: Stage, batch: Batch): string[] {
  const names = batch.cases.map((one) => caseName(stage, batch, one));
  return batch.isShared ? names.map((name) => name.replace(/[^/]+$/, '')) : names;
}

/** Keeps the cases whose name contains one of the filters, or all cases if there is no filter. */
export function selectStages(filters: readonly string[]): Stage[] {
  const matches = (name: string): boolean => filters.length === 0 || filters.some((part) => name.includes(part));
  return STAGES.map((stage) => ({
    ...stage,
    batches: stage.batches
      .map((batch) => ({ ...batch, cases: batch.cases.filter((one) => matches(caseName(stage, batch, one))) }))
      .filter(({ cases }) => cases.length > 0),
  })).filter(({ batches }) => batches.length > 0);
}
