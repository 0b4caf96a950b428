/**
 * Secures a running cluster without downtime. Each node is restarted once to get a certificate. When all nodes have one
 * and an operator gives the command, they advance through the rounds together. First, all nodes connect with TLS while
 * still accepting plaintext connections. Once every node has switched, plaintext connections are rejected.
 *
 * Each node advertises its round in a gossip tag, and advances when it sees that another node has advanced.
 */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { RefusedError } from '../../api/handle-errors.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import type { Securing } from '../../api/securing.ts';
import { backoffMs } from '../../base/backoff.ts';
import { makeDirectoryDurablySync, writeDurablySync } from '../../io/storage/durable-files.ts';
import type { CurrentIdentity } from '../../io/tls/current-identity.ts';
import type { PlainConnections } from '../../io/tls/tls-identity.ts';
import { nodeIdOf } from '../../model/ids.ts';
import { describeMember } from '../../model/node/node-location.ts';
import type { MemberView, NodeView } from '../../model/node/node-view.ts';
import type { Logger } from '../../model/ports/logger.ts';
import { TAG_PLAIN, TAG_ROLE } from '../../model/gossip/tags.ts';
import { errorMessage } from '../../model/text/error-text.ts';

/** The rounds, in order. */
const ROUNDS: readonly PlainConnections[] = ['sent', 'accepted', 'refused'];
/**
 * The file in the data directory that records the round. It exists only if the node was secured while its cluster was
 * running.
 */
const FILE = 'SECURING';
/** The time that gossip needs to converge after a node has joined or left. */
const SETTLED_MS = 3_000;
const RETRY_MS_MIN = 250;
const RETRY_MS_MAX = 30_000;

export interface RoundsOptions {
  readonly identity: CurrentIdentity;
  /** The data directory, or undefined to keep the round only in memory. */
  readonly dataDir: string | undefined;
  readonly logger: Logger;
}

export interface RunningNode {
  readonly handle: Pick<NodeHandle, 'view' | 'subscribe' | 'setTags'>;
  /** Called for a new round, before it is advertised to other nodes. */
  readonly onRound: (round: PlainConnections) => Promise<void>;
}

export class SecureRounds implements Securing, Disposable {
  readonly #options: RoundsOptions;
  #node: RunningNode | undefined;
  #unsubscribe: () => void = () => undefined;
  #isWanted = false;
  #isAdvancing = false;
  #isDisposed = false;
  #unsavedRound: PlainConnections | undefined;
  #text = '';
  #reportTimer: NodeJS.Timeout | undefined;
  /** The callbacks to invoke when all nodes have finished. */
  readonly #waiting: Set<() => void> = new Set();

  constructor(options: RoundsOptions) {
    this.#options = options;
  }

  get notReady(): readonly string[] | undefined {
    const { plain } = this.#options.identity;
    if (plain === 'refused' || this.#node === undefined) return undefined;
    return lagging(this.#node.handle.view(), plain);
  }

  /** Starts tracking the rounds. It is called once the node has joined gossip. */
  run(node: RunningNode): void {
    this.#node = node;
    if (this.#options.identity.plain === 'refused') return;
    this.#unsubscribe = node.handle.subscribe(() => this.#check());
    this.#check();
  }

  /** Skips the remaining rounds, because the data has turned out to belong to a cluster that is already secured. */
  skipToEnd(): void {
    if (this.#node !== undefined && !this.#isAdvancing && this.#options.identity.plain !== 'refused')
      void this.#enter(this.#node, 'refused');
  }

  async finish(signal: AbortSignal): Promise<void> {
    const { notReady } = this;
    if (notReady === undefined) throw new RefusedError(this.#describeLastRound());
    if (notReady.length > 0) throw new RefusedError(`not all nodes are ready: ${notReady.join('; ')}`);
    this.#isWanted = true;
    await new Promise<void>((resolve, reject) => {
      this.#waiting.add(resolve);
      signal.addEventListener('abort', () => reject(signal.reason as Error), { once: true });
      this.#check();
    });
  }

  [Symbol.dispose](): void {
    this.#isDisposed = true;
    this.#unsubscribe();
    clearTimeout(this.#reportTimer);
    try {
      if (this.#unsavedRound !== undefined) this.#save(this.#unsavedRound);
    } catch (error) {
      const text = `could not save ${FILE}, so this node may accept plaintext after a restart: ${errorMessage(error)}`;
      this.#options.logger.log('warn', 'security', { text });
    }
  }

  /** Whether all live nodes have reached the last round. */
  get #isOver(): boolean {
    const { members } = this.#node?.handle.view() ?? { members: [] };
    return this.#options.identity.plain === 'refused' && members.every((one) => !isUp(one) || roundOf(one) === 2);
  }

  /** A node that has not saved the last round could accept plaintext again after a restart. */
  #describeLastRound(): string {
    const members = this.#node?.handle.view().members ?? [];
    const unfinished = members.filter((one) => isUp(one) && one.tags.get(TAG_PLAIN) === 'accepted');
    if (unfinished.length === 0) return 'this cluster is already secured';
    const names = unfinished.map(({ name }) => describeMember(name, members)).join(', ');
    return `the cluster is not secured yet: waiting for ${names} (see their logs)`;
  }

  #check(): void {
    if (this.#isOver) {
      for (const done of this.#waiting) done();
      this.#waiting.clear();
    }
    const node = this.#node;
    const { identity } = this.#options;
    const { plain } = identity;
    if (node === undefined || this.#isAdvancing || plain === 'refused') return;
    const view = node.handle.view();
    const notReady = lagging(view, plain);
    const isAnotherAhead = view.members.some((one) => isUp(one) && roundOf(one) > ROUNDS.indexOf(plain));
    if (notReady.length === 0 && (isAnotherAhead || this.#isWanted))
      void this.#enter(node, plain === 'sent' ? 'accepted' : 'refused');
    else this.#reportProgress(notReady);
  }

  /** The round is advertised only once it is saved, and the other nodes wait for that, so a failure is retried. */
  async #enter(node: RunningNode, round: PlainConnections, retries = 0): Promise<void> {
    if (this.#isDisposed) return;
    const { identity, logger } = this.#options;
    this.#isAdvancing = true;
    try {
      await node.onRound(round);
      identity.setPlaintextMode(round);
      this.#save(round);
      await node.handle.setTags(new Map([[TAG_PLAIN, round]]));
      if (round === 'refused') {
        clearTimeout(this.#reportTimer);
        const text = 'this node now rejects connections without TLS, and all clients need a credential';
        logger.log('info', 'security', { text });
      }
    } catch (error) {
      logger.log('warn', 'security', { text: `the cluster is not secured yet: ${errorMessage(error)}` });
      const delayMs = backoffMs(retries, RETRY_MS_MIN, RETRY_MS_MAX);
      setTimeout(() => void this.#enter(node, round, retries + 1), delayMs).unref();
      return;
    }
    this.#isAdvancing = false;
    this.#check();
  }

  #save(round: PlainConnections): void {
    this.#unsavedRound = round;
    saveRound(this.#options.dataDir, round);
    this.#unsavedRound = undefined;
  }

  #reportProgress(notReady: readonly string[]): void {
    const text =
      notReady.length === 0
        ? 'all nodes have a certificate: run "funkctl secure" to make them reject clients without one'
        : `the cluster is not secured yet: ${notReady.join('; ')}`;
    if (text === this.#text) return;
    this.#text = text;
    clearTimeout(this.#reportTimer);
    this.#reportTimer = setTimeout(() => this.#options.logger.log('warn', 'security', { text }), SETTLED_MS).unref();
  }
}

/** Returns the saved round, or undefined if the node was not secured while its cluster was running. */
export function readSavedRound(dataDir: string | undefined): PlainConnections | undefined {
  if (dataDir === undefined) return undefined;
  try {
    const text = readFileSync(join(dataDir, FILE), 'utf8').trim();
    return ROUNDS.find((round) => round === text);
  } catch {
    return undefined;
  }
}

/** Saves the round. The file is not created for a cluster that was secured from the start. */
export function saveRound(dataDir: string | undefined, round: PlainConnections): void {
  if (dataDir === undefined || (round === 'refused' && !existsSync(join(dataDir, FILE)))) return;
  makeDirectoryDurablySync(dataDir);
  writeDurablySync(join(dataDir, FILE), `${round}\n`);
}

/** Returns the later of two rounds. */
export function laterRound(a: PlainConnections, b: PlainConnections): PlainConnections {
  return ROUNDS.indexOf(a) > ROUNDS.indexOf(b) ? a : b;
}

/** Returns the index of a member's round, or -1 if it has no certificate. */
function roundOf({ tags }: MemberView): number {
  return ROUNDS.indexOf(tags.get(TAG_PLAIN) as PlainConnections);
}

function isUp({ status }: MemberView): boolean {
  return status === 'alive';
}

/**
 * Lists the nodes that would be locked out if this node advanced, grouped by the action that they require. A node that
 * is down but has a certificate is not listed, because it fetches the current round when it starts.
 */
function lagging({ id, members, configuration, shardMap }: NodeView, round: PlainConnections): readonly string[] {
  const known = new Set<string>(members.map(({ name }) => name));
  const owners = new Set<string>(shardMap?.owners.map(({ node }) => node));
  const expected = new Set([...[...configuration.voters, ...configuration.learners].map(nodeIdOf), ...owners]);
  const silent = [...expected].filter((name) => !known.has(name));
  const found = members
    .filter(({ name }) => name !== id)
    .map((one) => [one.name, !isUp(one) && owners.has(one.name) ? BLOCKERS.owner : findBlocker(one, round)] as const);
  const all = [...found, ...silent.map((name) => [name, BLOCKERS.silent] as const)];
  return Object.values(BLOCKERS).flatMap(([what, remedy]) => {
    const names = all.filter(([, need]) => need?.[0] === what).map(([name]) => describeMember(name, members));
    return names.length === 0 ? [] : [`${what}: ${names.sort().join(', ')} (${remedy})`];
  });
}

function findBlocker(member: MemberView, round: PlainConnections): readonly [string, string] | undefined {
  if (member.status === 'left' || member.status === 'leaving') return undefined;
  const at = roundOf(member);
  if (at >= ROUNDS.indexOf(round) || (at >= 0 && !isUp(member))) return undefined;
  if (at >= 0) return BLOCKERS.late;
  if (!member.tags.has(TAG_ROLE)) return BLOCKERS.agent;
  return isUp(member) ? BLOCKERS.certificate : BLOCKERS.down;
}

/** The reasons why a node is not ready, each with its remedy. */
const BLOCKERS = {
  certificate: ['without a certificate', 'restart with the secret or a --token from "funkctl token create"'],
  down: [
    'down, and without a certificate',
    'start with the secret or --token, or remove with "funkctl node rm" if permanently lost',
  ],
  silent: ['not reachable', 'start with the secret or --token, or remove with "funkctl node rm" if permanently lost'],
  agent: ['Serf agents', 'stop them until the cluster is secured, then give them its gossip key'],
  // A restarted node can own shards before gossip reports its return.
  owner: ['stopping or restarting', 'wait a moment'],
  late: ['about to use TLS', 'wait a moment'],
} as const;
