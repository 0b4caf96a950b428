/** Opens a node's HTTP port, which serves metrics, health checks, service discovery and the console. */
import { join } from 'node:path';
import type { NodeConfig } from '../config/node-config.ts';
import { type AccessControl, OPEN_ACCESS } from '../api/access/access-control.ts';
import type { CallManagement } from '../api/local-calls.ts';
import type { NodeHandle } from '../api/node-handle.ts';
import type { StoreAccess } from '../api/store-access.ts';
import { packageVersion } from '../io/package-version.ts';
import { machineNames } from '../io/platform/machine-names.ts';
import { SystemClock } from '../io/system-clock.ts';
import type { TlsIdentity } from '../io/tls/tls-identity.ts';
import { bindAny } from '../io/transport/bind.ts';
import type { History } from '../model/ports/history.ts';
import type { Logger } from '../model/ports/logger.ts';
import { Console } from '../servers/console/console.ts';
import { PageFiles } from '../servers/console/page-files.ts';
import { GuardedStore } from '../servers/etcd-api/guarded-store.ts';
import { createHttpServer, type HttpServer } from '../servers/metrics/http-server.ts';
import { NodeMetrics } from '../servers/metrics/node-metrics.ts';
import type { ServerStats } from '../servers/metrics/server-stats.ts';
import type { ContainedFailures } from '../model/node/contained-failures.ts';
import type { ConnectionBudget } from '../model/node/connection-budget.ts';
import type { JobSummaries } from '../model/workloads/recipe-keys.ts';

export interface HttpDependencies {
  readonly handle: NodeHandle;
  readonly config: NodeConfig;
  readonly dataDir: string | undefined;
  readonly access: AccessControl | undefined;
  readonly store: StoreAccess;
  readonly history: History | undefined;
  readonly identity: TlsIdentity | undefined;
  readonly logger: Logger;
  readonly failures: ContainedFailures;
  readonly connections: ConnectionBudget;
  /** Calls the management server. It is undefined if there is no management port. */
  readonly callManagement: CallManagement | undefined;
  readonly readJobs: () => Promise<JobSummaries | undefined>;
  /** The statistics of the other servers. */
  readonly servers: ServerStats;
}

export interface OpenHttp {
  readonly http: HttpServer;
  /** The metrics, or undefined with `--metrics none`. */
  readonly metrics: NodeMetrics | undefined;
}

export async function openHttp(deps: HttpDependencies): Promise<OpenHttp> {
  const { handle, config, dataDir, access, store, history, identity, logger, callManagement, readJobs } = deps;
  const clock = new SystemClock();
  const wall = (): number => clock.wall();
  const version = packageVersion();
  const servers = { ...deps.servers, http: () => http.stats(), listeners: () => deps.connections.usage() };
  const metrics =
    config.metrics === 'none' ? undefined : new NodeMetrics({ handle, readJobs, servers, version, wall, identity });
  const scrapeStore = dataDir === undefined ? undefined : { path: join(dataDir, 'SCRAPED'), wall };
  const ownNames = [...config.consoleName, ...machineNames()];
  const files = new PageFiles();
  // The console is unavailable in a checkout that was compiled without the console page.
  const console = (await files.isBuilt())
    ? new Console({
        handle,
        files,
        version,
        wall,
        access,
        identity,
        callManagement,
        history,
        dataDir,
        ownNames,
        reportFailure: deps.failures.reporter('console'),
        storeFor: (caller) => new GuardedStore(store, access ?? OPEN_ACCESS, caller),
      })
    : undefined;
  const http: HttpServer = await bindAny('http-endpoint', config.endpoints.http, (endpoint) =>
    createHttpServer({
      handle,
      access,
      endpoint,
      metrics,
      scrapeStore,
      logger,
      identity,
      ownNames,
      console,
      reportFailure: deps.failures.reporter('http'),
      admit: deps.connections.gate('http'),
      leaselessMs: config.healthzLease,
    }),
  );
  return { http, metrics };
}
