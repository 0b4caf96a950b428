/**
 * Quickly detects whether a member that has lost leadership or all its shards is down, since gossip takes seconds to
 * confirm a failure. It connects to the member's gossip and Raft ports, which every node must reach. The result is
 * only for display, and does not affect any cluster decisions.
 */
import { connect } from 'node:net';
import { type Endpoint, parseEndpoint } from '../../model/endpoint.ts';
import type { MemberView, NodeView } from '../../model/node/node-view.ts';
import { TAG_EP_RAFT } from '../../model/gossip/tags.ts';

/** The probe timeout, which is longer than an intercontinental round trip. */
const PROBE_TIMEOUT_MS = 400;
/** The interval between probes. A member may come back before gossip has noticed that it was down. */
const PROBE_INTERVAL_MS = 1_000;
/** The maximum number of members to probe at a time. Failures of any others are detected by gossip as usual. */
const PROBED_MAX = 16;

/** Resolves with true if any of the addresses accepts a connection. */
export type ReachabilityProbe = (addresses: readonly Endpoint[]) => Promise<boolean>;

interface ProbeState {
  isSilent: boolean;
  nextAt: number;
}

export class SilentMembers {
  readonly #onChange: () => void;
  readonly #reach: ReachabilityProbe;
  readonly #probes: Map<string, ProbeState> = new Map();
  #before: NodeView | undefined;

  constructor(onChange: () => void, reach: ReachabilityProbe = anyAccepts) {
    this.#onChange = onChange;
    this.#reach = reach;
  }

  /** Returns the members that do not respond although gossip considers them alive. */
  look(view: NodeView, now: number): readonly string[] {
    for (const name of this.#before === undefined ? votersIn(view) : findDemotedNodes(this.#before, view))
      if (name !== view.id && !this.#probes.has(name) && this.#probes.size < PROBED_MAX)
        this.#probes.set(name, { isSilent: false, nextAt: now });
    this.#before = view;
    for (const [name, probe] of this.#probes) {
      const member = view.members.find((one) => one.name === name);
      if (member?.status !== 'alive' || name === view.leader) this.#probes.delete(name);
      else if (now >= probe.nextAt) {
        probe.nextAt = now + PROBE_INTERVAL_MS;
        void this.#check(member, probe);
      }
    }
    return [...this.#probes].filter(([, { isSilent }]) => isSilent).map(([name]) => name);
  }

  async #check({ name, address, tags }: MemberView, probe: ProbeState): Promise<void> {
    // A member that is reachable on its Raft port is running, even if a firewall blocks its gossip port.
    const addresses = [address, parseEndpoint(tags.get(TAG_EP_RAFT) ?? '')].filter((at) => at !== undefined);
    probe.isSilent = !(await this.#reach(addresses));
    if (!probe.isSilent) this.#probes.delete(name);
    this.#onChange();
  }
}

/**
 * Returns the voters, which are probed when the first page connects. The page may have failed over to this node because
 * its previous node has just died.
 */
function votersIn({ members }: NodeView): readonly string[] {
  return members.filter(({ raft }) => raft === 'Voter').map(({ name }) => name);
}

function findDemotedNodes(before: NodeView, after: NodeView): readonly string[] {
  const led = before.leader === undefined || before.leader === after.leader ? [] : [before.leader];
  if (before.shardMap === after.shardMap) return led;
  const owning = new Set(after.shardMap?.owners.map(({ node }) => node));
  return [...led, ...(before.shardMap?.owners ?? []).map(({ node }) => node).filter((node) => !owning.has(node))];
}

async function anyAccepts(addresses: readonly Endpoint[]): Promise<boolean> {
  return (await Promise.all(addresses.map(accepts))).includes(true);
}

function accepts({ host, port }: Endpoint): Promise<boolean> {
  const socket = connect({ host, port, timeout: PROBE_TIMEOUT_MS }).unref();
  return new Promise<boolean>((resolve) => {
    socket.once('connect', () => resolve(true));
    socket.on('error', () => resolve(false));
    // Defer the result, so that if this process was stalled, a successful connection is reported before the timeout.
    socket.once('timeout', () => setImmediate(() => resolve(false)));
  }).finally(() => socket.destroy());
}
