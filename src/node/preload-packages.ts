import type { NodeConfig } from '../config/node-config.ts';
import { opensEndpoint } from '../config/options/endpoints.ts';

/**
 * Loads every package that a node with this configuration can need, through the modules that import them. It must be
 * called before the node joins: loading grpc-js blocks the thread for long enough to make a leader lose its leadership.
 * The imports are dynamic so that a node without these servers, such as a seed, saves the time and the memory.
 */
export async function preloadPackages(config: NodeConfig, isSecured: boolean): Promise<void> {
  if (opensEndpoint(config, 'management')) await import('../servers/management/server.ts');
  if (opensEndpoint(config, 'client')) await import('../servers/etcd-api/leader-call.ts');
  if (opensEndpoint(config, 'http') && config.metrics !== 'none') await import('../servers/metrics/metric-pages.ts');
  if (isSecured) await import('../client/certificate-request.ts');
}
