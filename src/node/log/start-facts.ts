/** What a node logs once it has started. */
import type { NodeConfig } from '../../config/node-config.ts';
import { formatEndpoint } from '../../model/endpoint.ts';
import type { NodeView } from '../../model/node/node-view.ts';
import { TAG_PLAIN } from '../../model/gossip/tags.ts';

export interface StartFacts {
  readonly version: string;
  readonly config: NodeConfig;
  readonly view: Pick<NodeView, 'id' | 'kind' | 'clusterName' | 'endpoints'>;
  /** The data directory, or undefined if the node keeps its data in memory. */
  readonly dataDir: string | undefined;
  /** Whether the node's ports use TLS. */
  readonly isSecured: boolean;
}

/** Returns the fields of the `started` line. */
export function startFields({
  version,
  config,
  view,
  dataDir,
  isSecured,
}: StartFacts): Readonly<Record<string, unknown>> {
  const endpoints = Object.fromEntries([...view.endpoints].map(([name, at]) => [name, formatEndpoint(at)]));
  const { id, kind, clusterName } = view;
  return {
    version,
    id,
    kind,
    clusterName,
    isSecured,
    interface: config.interface.address,
    endpoints,
    dataDir: dataDir ?? null,
  };
}

/** Returns true if the node rejects connections without TLS. */
export function isSecuredNode({ id, members }: NodeView): boolean {
  return members.some(({ name, tags }) => name === id && tags.get(TAG_PLAIN) === 'refused');
}
