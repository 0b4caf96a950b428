/** Finds the peers with which this node cannot communicate, because one of the two does not accept the other's secret. */
import { X509Certificate } from 'node:crypto';
import { fetchPresentedNode } from '../../io/tls/presented-ca.ts';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';
import { TAG_SECRET } from '../../model/gossip/tags.ts';
import type { NodeLocation } from '../../model/node/node-location.ts';
import type { NodeView } from '../../model/node/node-view.ts';
import { isSecretDomain } from '../../model/security/identity.ts';
import { acceptEachOther, parseSecretTag, secretId } from '../../model/security/secret-change.ts';
import { watchedPeers } from './health-observer.ts';

const PROBE_INTERVAL_MS = 5_000;

interface Probe {
  startedAt: number;
  /** The ID of the secret that signed the certificate that the node last presented. */
  id: string | undefined;
}

export class SecretCheck {
  readonly #signal: AbortSignal;
  #probes: ReadonlyMap<string, Probe> = new Map();

  constructor(signal: AbortSignal) {
    this.#signal = signal;
  }

  /**
   * Live peers are judged by their tags. The tags of a failed peer may be outdated, and gossip may not know an `absent`
   * voter at all. However, a node that is running presents its certificate to anyone.
   */
  findOtherSecrets(view: NodeView, absent: readonly NodeLocation[], now: number): string[] {
    const tagOf = (node: string) =>
      parseSecretTag(view.members.find(({ name }) => name === node)?.tags.get(TAG_SECRET));
    const own = tagOf(view.id);
    if (own === undefined) return [];
    const differs = (node: string): boolean => !acceptEachOther(own, tagOf(node) ?? own);
    const peers = watchedPeers(view);
    const live = peers.filter(({ status }) => status === 'alive').map(({ name }) => name);
    const down = new Map<string, Endpoint>(absent.map(({ node, gossip }) => [node, gossip]));
    for (const { name, status, address } of peers) if (status === 'failed') down.set(name, address);
    const previous = this.#probes;
    const probes = new Map<string, Probe>();
    this.#probes = probes;
    const isCutOff = ([node, at]: readonly [string, Endpoint]): boolean => {
      const key = `${node} ${formatEndpoint(at)}`;
      const probe = previous.get(key) ?? { startedAt: Number.NEGATIVE_INFINITY, id: undefined };
      probes.set(key, probe);
      if (now - probe.startedAt >= PROBE_INTERVAL_MS) void this.#refresh(probe, node, at, now);
      if (probe.id === undefined) return false;
      return !own.ids.includes(probe.id) || (probe.id === tagOf(node)?.ids[0] && differs(node));
    };
    return [...live.filter(differs), ...[...down].filter(isCutOff).map(([node]) => node)];
  }

  /** It never rejects. */
  async #refresh(probe: Probe, node: string, at: Endpoint, now: number): Promise<void> {
    probe.startedAt = now;
    const { domain = '', chain: [own] = [] } =
      (await fetchPresentedNode(at, this.#signal).catch(() => undefined)) ?? {};
    // The address may have passed to a node of another cluster.
    const isSameNode = own !== undefined && new X509Certificate(own).subject === `CN=${node}`;
    probe.id = isSameNode && isSecretDomain(domain) ? secretId(domain) : undefined;
  }
}
