/**
 * Lists the nodes in the format of Prometheus HTTP service discovery (`http_sd_configs`). Every node returns all nodes,
 * so Prometheus needs only one address.
 */
import { endpointTag } from '../../model/node/cluster-source.ts';
import { formatEndpoint, parseEndpoint } from '../../model/endpoint.ts';
import { markDispensable, type MemberFacts, memberFactsOf } from '../../model/health/member-facts.ts';
import { shardsByNode } from '../../model/shards/shard-map.ts';
import type { MemberStatus } from '../../model/gossip/member.ts';
import type { MemberView, NodeView } from '../../model/node/node-view.ts';
import { ownHttpAddress, TAG_EP_METRICS, TAG_OWN_HTTP, TAG_ROLE } from '../../model/gossip/tags.ts';

export interface ScrapeTarget {
  readonly targets: readonly string[];
  readonly labels: Readonly<Record<string, string>>;
}

/**
 * The accepted label values. Tags come from other nodes, so their values are restricted to a fixed set before they are
 * used as labels.
 */
const KINDS: readonly string[] = ['voter', 'non-voter', 'non-member'];

/**
 * Returns all members that publish the named endpoint, or by default their own metrics, except
 * those that have left. Failed members stay listed so that `up == 0` alerts can fire, unless another node has taken
 * over their address.
 */
export function scrapeTargets(view: NodeView, endpoint?: string): ScrapeTarget[] {
  const addressOf = ({ tags }: MemberView): string | undefined =>
    validAddress(endpoint === undefined ? ownMetricsAddress(tags) : tags.get(endpointTag(endpoint)));
  const taken = new Set(view.members.flatMap((member) => (member.status === 'alive' ? addressOf(member) : [])));
  return view.members.flatMap((member) => {
    const target = isGone(member.status) ? undefined : addressOf(member);
    if (target === undefined || (member.status === 'failed' && taken.has(target))) return [];
    // The label is not named `role` or `kind`, because those would clash with labels on our own metrics, which
    // Prometheus would then rename.
    const kind = member.tags.get(TAG_ROLE) ?? '';
    return [
      {
        targets: [target],
        labels: { cluster: view.clusterName, node: member.name, node_kind: KINDS.includes(kind) ? kind : 'unknown' },
      },
    ];
  });
}

/** A node serves its metrics on its HTTP port, whatever its application publishes. Other members choose their address. */
function ownMetricsAddress(tags: ReadonlyMap<string, string>): string | undefined {
  const http = ownHttpAddress(tags);
  const metrics = tags.get(TAG_EP_METRICS);
  return KINDS.includes(tags.get(TAG_ROLE) ?? '') ? (http ?? metrics) : (metrics ?? http);
}

/**
 * Returns the applications that have published their own server as `metrics`, or else as `http`. Their `node_kind` keeps
 * the alerts from taking them for nodes, because they may have no metrics.
 */
export function httpApplications(view: NodeView): ScrapeTarget[] {
  const targetsOf = (endpoint: string, isApplication: (tags: ReadonlyMap<string, string>) => boolean): ScrapeTarget[] =>
    scrapeTargets({ ...view, members: view.members.filter(({ tags }) => isApplication(tags)) }, endpoint);
  return [
    ...targetsOf('metrics', (tags) => tags.get(TAG_EP_METRICS) !== ownMetricsAddress(tags)),
    ...targetsOf('http', (tags) => tags.has(TAG_OWN_HTTP) && !tags.has(TAG_EP_METRICS)),
  ].map(({ targets, labels }) => ({
    targets,
    labels: { ...labels, node_kind: 'application' },
  }));
}

/**
 * Adds the label `node_needed="false"` to the targets that `funkctl check` does not warn about, so that alerts can
 * ignore them too. A remembered target that gossip does not know counts as a failed member.
 */
export function labelDispensable(targets: readonly ScrapeTarget[], view: NodeView): ScrapeTarget[] {
  const members = memberFactsOf(view);
  const known = new Set(members.map(({ name }) => name));
  const remembered = targets.flatMap(({ labels: { node: name = '', node_kind: kind } }): MemberFacts[] =>
    known.has(name)
      ? []
      : [{ name, status: 'failed', isVoter: false, mayVote: kind === 'voter', diskSpace: '', unfitReason: '' }],
  );
  // Until a restarted node has rejoined its cluster, it does not know which of these are running.
  const all = view.leader === undefined && view.kind !== 'non-member' ? members : [...members, ...remembered];
  const marked = markDispensable(all, shardsByNode(view.shardMap), view.leader ?? '');
  const dispensable = new Set(marked.flatMap(({ name, isDispensable }) => (isDispensable ? [name] : [])));
  return targets.map((target) =>
    dispensable.has(target.labels['node'] ?? '')
      ? { ...target, labels: { ...target.labels, node_needed: 'false' } }
      : target,
  );
}

/** Returns whether the member has left. */
export function isGone(status: MemberStatus): boolean {
  return status === 'left' || status === 'none';
}

function validAddress(value: string | undefined): string | undefined {
  const endpoint = value === undefined ? undefined : parseEndpoint(value);
  return endpoint === undefined || endpoint.port === 0 ? undefined : formatEndpoint(endpoint);
}
