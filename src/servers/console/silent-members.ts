/**
 * Finds out at once whether a member that has lost the lead, or all its shards, is gone: by a connection to its gossip port, which every member must
 * reach. Gossip itself takes seconds to be sure. For the page alone: the cluster decides nothing by it.
 */
import { connect } from 'node:net';
import type { Endpoint } from '../../model/endpoint.ts';
import type { NodeView } from '../../model/node-view.ts';

/** Longer than a round trip between continents. */
const ANSWER_MS = 400;
/** A member may be back before gossip has missed it. */
const AGAIN_MS = 1_000;
/** Further ones are left to gossip. */
const DOUBTED_MAX = 16;

/** Resolves with whether anybody accepts a connection there. */
export type Reach = (address: Endpoint) => Promise<boolean>;

interface Doubt {
  isSilent: boolean;
  nextAt: number;
}

export class SilentMembers {
  readonly #onChange: () => void;
  readonly #reach: Reach;
  readonly #doubted: Map<string, Doubt> = new Map();
  #before: NodeView | undefined;

  constructor(onChange: () => void, reach: Reach = accepts) {
    this.#onChange = onChange;
    this.#reach = reach;
  }

  /** Those that do not answer while gossip takes them for alive. */
  look(view: NodeView, now: number): readonly string[] {
    for (const name of this.#before === undefined ? votersIn(view) : losersBetween(this.#before, view))
      if (name !== view.id && !this.#doubted.has(name) && this.#doubted.size < DOUBTED_MAX)
        this.#doubted.set(name, { isSilent: false, nextAt: now });
    this.#before = view;
    for (const [name, doubt] of this.#doubted) {
      const member = view.members.find((one) => one.name === name);
      if (member?.status !== 'alive' || name === view.leader) this.#doubted.delete(name);
      else if (now >= doubt.nextAt) {
        doubt.nextAt = now + AGAIN_MS;
        void this.#ask(name, member.address, doubt);
      }
    }
    return [...this.#doubted].filter(([, { isSilent }]) => isSilent).map(([name]) => name);
  }

  async #ask(name: string, address: Endpoint, doubt: Doubt): Promise<void> {
    doubt.isSilent = !(await this.#reach(address));
    if (!doubt.isSilent) this.#doubted.delete(name);
    this.#onChange();
  }
}

/** Asked when the first page comes: it may have come here because its own node has just died. */
function votersIn({ members }: NodeView): readonly string[] {
  return members.filter(({ raft }) => raft === 'Voter').map(({ name }) => name);
}

function losersBetween(before: NodeView, after: NodeView): readonly string[] {
  const led = before.leader === undefined || before.leader === after.leader ? [] : [before.leader];
  if (before.shardMap === after.shardMap) return led;
  const owning = new Set(after.shardMap?.owners.map(({ node }) => node));
  return [...led, ...(before.shardMap?.owners ?? []).map(({ node }) => node).filter((node) => !owning.has(node))];
}

function accepts({ host, port }: Endpoint): Promise<boolean> {
  const socket = connect({ host, port, timeout: ANSWER_MS }).unref();
  return new Promise<boolean>((resolve) => {
    socket.once('connect', () => resolve(true));
    socket.on('error', () => resolve(false));
    // If this process was held up, the connection is reported first.
    socket.once('timeout', () => setImmediate(() => resolve(false)));
  }).finally(() => socket.destroy());
}
