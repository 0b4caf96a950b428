/** Pure functions that produce the HTTP endpoint's response for each path. */
import type { NodeHandle } from '../../api/node-handle.ts';
import type { NodeView } from '../../model/node/node-view.ts';
import { SystemClock } from '../../io/system-clock.ts';
import { factsOfMembers } from '../../model/health/cluster-facts.ts';
import { certificateConditions } from '../../model/health/rules.ts';
import { describeCauses } from '../../model/health/verdict.ts';
import { certificateTime } from '../../io/tls/certificate-time.ts';
import type { TlsIdentity } from '../../io/tls/tls-identity.ts';
import { TAG_ENTITIES } from '../../model/gossip/tags.ts';
import type { LeaseWatch } from './lease-watch.ts';
import type { LoopWatch } from './loop-watch.ts';
import type { MetricsFormat, MetricsSource } from './metrics-source.ts';
import type { HttpPath } from './http-counts.ts';
import type { ScrapeList } from './scrape-list.ts';
import { httpApplications, labelDispensable, scrapeTargets } from './service-discovery.ts';
import { statusHtml, statusReading } from './status-page.ts';

export interface Page {
  readonly status: number;
  readonly contentType: string;
  readonly body: string;
}

export interface PageSources {
  readonly handle: NodeHandle;
  readonly loop: LoopWatch;
  readonly lease: LeaseWatch;
  readonly scrapeList: ScrapeList;
  /** The metrics, or undefined with `--metrics none`. */
  readonly metrics: MetricsSource | undefined;
  /** The TLS identity, if the node is secured. */
  readonly identity: TlsIdentity | undefined;
}

interface PageCaller {
  readonly tokenExpiresAt?: number | undefined;
  readonly usesTls?: boolean;
  /** The request's query string, without the question mark. */
  readonly query?: string;
}

const TEXT = 'text/plain; charset=utf-8';
const JSON_TYPE = 'application/json';
const PATHS: readonly HttpPath[] = [
  '/',
  '/metrics',
  '/metrics/clusterfunk',
  '/healthz',
  '/readyz',
  '/sd',
  '/status.json',
];

/** Returns the path if it is known, and `other` otherwise. */
export function knownPath(pathname: string): HttpPath {
  return PATHS.find((path) => path === pathname) ?? 'other';
}

/** Renders a page. `accept` is the request's Accept header. */
export async function renderPage(
  path: HttpPath,
  accept: string,
  sources: PageSources,
  { tokenExpiresAt, usesTls = false, query = '' }: PageCaller = {},
): Promise<Page> {
  switch (path) {
    case '/':
      return indexPage(sources.handle);
    case '/status.json':
      return statusJson(sources.handle);
    case '/metrics':
    case '/metrics/clusterfunk':
      return metricsPage(path, accept, sources.metrics, tokenExpiresAt);
    case '/healthz':
      return healthPage(sources);
    case '/readyz':
      return readyPage(sources.handle, sources.identity);
    case '/sd':
      return endpointsPage(sources.handle, query) ?? discoveryPage(sources, usesTls);
    case '/console':
    case 'other':
      return notFound('not found; see /');
  }
}

/** Selects OpenMetrics if the header accepts it and does not prefer plain text (RFC 9110 §12.5.1). */
export function formatFor(accept: string): MetricsFormat {
  let openMetrics = 0;
  let text = 0;
  for (const range of accept.split(',')) {
    const [type = '', ...parameters] = range.split(';').map((part) => part.trim().toLowerCase());
    const given = parameters.find((parameter) => parameter.startsWith('q='));
    const quality = given === undefined ? 1 : Number(given.slice(2));
    if (type === 'application/openmetrics-text') openMetrics = Math.max(openMetrics, quality);
    if (type === 'text/plain') text = Math.max(text, quality);
  }
  return openMetrics > 0 && openMetrics >= text ? 'openmetrics' : 'text';
}

async function metricsPage(
  path: HttpPath,
  accept: string,
  metrics: MetricsSource | undefined,
  tokenExpiresAt: number | undefined,
): Promise<Page> {
  if (metrics === undefined) return notFound('metrics are disabled on this node (--metrics none)');
  const rendered =
    path === '/metrics' ? await metrics.render(formatFor(accept), tokenExpiresAt) : await metrics.renderClusterfunk();
  return { status: 200, ...rendered };
}

function healthPage({ loop, lease }: PageSources): Page {
  if (lease.isLost)
    return {
      status: 503,
      contentType: TEXT,
      body: 'the node has been without a lease for too long (--healthz-lease)\n',
    };
  if (loop.turns) return { status: 200, contentType: TEXT, body: 'ok\n' };
  return { status: 503, contentType: TEXT, body: 'the node loop is stalled\n' };
}

/** Returns only the readiness and the state, for callers that are not allowed to see the details. */
export function minimalReadyPage({ handle, identity }: PageSources): Page {
  const { status } = readyPage(handle, identity);
  const body = JSON.stringify({ ready: status === 200, state: handle.view().state });
  return { status, contentType: JSON_TYPE, body: `${body}\n` };
}

function readyPage(handle: NodeHandle, identity?: TlsIdentity): Page {
  const view = handle.view();
  const certificate = identity && certificateTime(identity.material, new SystemClock().wall());
  const { state, role, waiting } = view;
  const entities = view.members.find(({ name }) => name === view.id)?.tags.get(TAG_ENTITIES);
  const hasFailedEntities = entities === 'down' || entities === 'refused';
  const isEntitiesAdvice = hasFailedEntities && (waiting === undefined || waiting.reason === 'shards');
  const loading = loadingAdvice(handle, view);
  const advice = isEntitiesAdvice ? entitiesAdvice(handle, entities) : (waiting?.advice ?? loading);
  const [overdue] = describeCauses(
    certificateConditions({ node: view.id, certificate, waiting: undefined }),
    factsOfMembers([]),
  );
  const renewal = overdue && `${overdue.text} ${overdue.advice}`;
  // Open connections keep the node Operational after its CA has expired, but nobody can connect to it.
  const hasExpired = overdue?.problem === 'CertificateExpired';
  const response = {
    // A node with a stalled disk is not ready, because every operation that writes to disk is blocked (raft.md 12.4).
    // If the entities' database is down for all nodes, they keep their shards, but cannot serve them.
    ready:
      state === 'Operational' && view.ailment !== 'disk' && !hasFailedEntities && loading === undefined && !hasExpired,
    node: view.id,
    state,
    role,
    leader: view.leader ?? null,
    inStateSeconds: seconds(handle.now() - view.stateSince),
    reason: waiting?.reason ?? null,
    waitingFor: waiting?.nodes ?? [],
    waitingSeconds: waiting === undefined ? 0 : seconds(handle.now() - waiting.since),
    advice: (hasExpired ? renewal : (advice ?? renewal)) ?? null,
    certificateEndsInSeconds: certificate === undefined ? null : Math.round(certificate.leftMs / 1_000),
    diskRoom: view.room,
    ailment: view.ailment ?? null,
  };
  return { status: response.ready ? 200 : 503, contentType: JSON_TYPE, body: `${JSON.stringify(response)}\n` };
}

/**
 * Explains why the application serves none of its shards. A failover or the end of a resize makes all nodes load shards
 * at once, which must not take them all out of service.
 */
function loadingAdvice(handle: NodeHandle, { id, shardMap, shardSettings }: NodeView): string | undefined {
  const { shardsOwned, shardsLoading, shardsFailing } = handle.stats().sharding;
  if (shardsOwned > 0 || shardsLoading === 0) return undefined;
  // The shards that are loading may all belong to the new set of a resize.
  const own = shardMap?.owners.findIndex(({ node }) => node === id) ?? -1;
  if (shardMap?.nextShardCount !== undefined && !shardMap.ownerOf.subarray(0, shardMap.shardCount).includes(own))
    return undefined;
  if (shardsFailing > 0) return 'the application has failed to load its shards: see its log';
  const wasResized = (shardSettings?.shardCount ?? 0) > 0;
  const areAllLoading = wasResized && shardMap?.epochs.every((epoch) => epoch === shardMap.committedAt);
  return areAllLoading ? undefined : 'the application is loading its shards';
}

function entitiesAdvice(handle: NodeHandle, state: 'down' | 'refused'): string {
  const problem = handle.stats().entities?.find((one) => one.problem !== undefined)?.problem;
  // A node is refused for another store or application, or for a database that it has never reached.
  const summary = state === 'down' ? 'cannot use their store' : 'have not been admitted';
  return `this node's entities ${summary}${problem === undefined ? '' : `: ${problem}`}`;
}

function statusJson(handle: NodeHandle): Page {
  const reading = statusReading(handle.view(), handle.now());
  return { status: 200, contentType: JSON_TYPE, body: `${JSON.stringify(reading, null, 2)}\n` };
}

/** While the cluster is being secured, a scraper that already uses TLS must not send its token without it. */
function discoveryPage({ handle, scrapeList, identity }: PageSources, usesTls: boolean): Page {
  const scheme = identity === undefined || (identity.plain === 'sent' && !usesTls) ? {} : { __scheme__: 'https' };
  const all = [...scrapeList.targets(), ...httpApplications(handle.view())];
  const targets = all.map((target) => ({ ...target, labels: { ...target.labels, ...scheme } }));
  return { status: 200, contentType: JSON_TYPE, body: JSON.stringify(targets) };
}

/** Lists an application's endpoint, if the query names one. Only the scrape job knows whether that server uses TLS. */
function endpointsPage(handle: NodeHandle, query: string): Page | undefined {
  const [name, ...others] = new URLSearchParams(query).getAll('endpoint');
  if (name === undefined) return undefined;
  if (name === '' || others.length > 0)
    return { status: 400, contentType: TEXT, body: 'name exactly one endpoint, as in /sd?endpoint=app\n' };
  const view = handle.view();
  const targets = labelDispensable(scrapeTargets(view, name), view);
  return { status: 200, contentType: JSON_TYPE, body: JSON.stringify(targets) };
}

function indexPage(handle: NodeHandle): Page {
  const reading = statusReading(handle.view(), handle.now());
  const links = PATHS.filter((path) => path !== '/');
  return { status: 200, contentType: 'text/html; charset=utf-8', body: statusHtml(reading, links) };
}

function notFound(why: string): Page {
  return { status: 404, contentType: TEXT, body: `${why}\n` };
}

function seconds(ms: number): number {
  return Math.round(Math.max(0, ms)) / 1_000;
}
