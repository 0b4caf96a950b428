/**
 * Keeps a client with its cluster. Every new connection must identify its cluster before it carries a request, and one
 * that leads to another cluster is rejected. The client then surveys its configured endpoints, and moves to the other
 * cluster only if they lead there. The manual states the rule in docs/reference/clients.md.
 */
import { isIP } from 'node:net';
import { type Client, Metadata } from '@grpc/grpc-js';
import { FunkError } from '../../base/errors.ts';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';
import { BESIDE_ORIGINAL_SERVICE } from '../../model/cluster/merge-status.ts';
import { STOPPED_ID_KEY, STOPPED_SERVICE, SUCCESSOR_ID_KEY } from '../../model/cluster/stopped-cluster.ts';
import { settledWithin } from '../with-timeout.ts';
import { checkHealth, dial, type DialOptions } from './dial.ts';
import type { Handshake } from './handshake.ts';
import { type ServerIdentity, type Sighting, type StoppedCluster, Survey } from './survey.ts';
import { emitWarning } from '../process-warning.ts';

/** How long the cluster may be restarting, or a DNS cache may list its former addresses, as Kubernetes' does. */
const FOLLOW_AFTER_MS = 30_000;
/** How often the endpoints are surveyed after a move, or while the client uses an unidentified server. */
const RECHECK_INTERVAL_MS = 10_000;
const SURVEY_INTERVAL_MS = 1_000;
const SURVEY_TIMEOUT_MS = 5_000;
/** A probe's round trips: TCP, TLS, HTTP/2 and two calls. */
const PROBE_ROUND_TRIPS = 5;
const SURVEYED_MAX = 64;
/** The first survey runs while the client connects, and is smaller because the first request waits for it. */
const FIRST_SURVEY = { timeoutMs: 10_000, addressesMax: 5 };
/** How long the first survey continues once the client's own connection has been identified. */
const CHOICE_MS = 700;
/** The same for a client that cannot correct its choice. It ends before its first request times out. */
const FINAL_CHOICE_MS = 1_400;
/** How long a connection waits for a survey that may admit it. */
const VERDICT_WAIT_MS = 1_000;
/** The limit on remembered warnings, addresses and foreign clusters. */
const REMEMBERED_MAX = 64;
/** OpenSSL's errors for a certificate from an unknown CA. */
const UNKNOWN_CA =
  /self.signed certificate|unable to verify the first|issuer certificate|certificate signature failure/;

/** The cluster ID of a node that has not joined or created a cluster yet, or whose cluster has stopped. */
export const NO_CLUSTER = '';

/**
 * Rejects if the server does not respond, or if `needsLeader` is set and it has no leader. A `FunkError` means that its
 * cluster is the wrong one regardless of its ID.
 */
export type Identify = (client: Client, signal: AbortSignal, needsLeader: boolean) => Promise<ServerIdentity>;

export interface HomeClusterOptions {
  /** Returns the endpoints that the client was given. */
  readonly endpoints: () => readonly Endpoint[];
  /** Returns a few other nodes of the client's cluster. They can keep the client from moving, but never move it. */
  readonly members?: () => readonly Endpoint[];
  readonly identify: Identify;
  /** Default: a process warning. */
  readonly warn?: ((text: string) => void) | undefined;
  /** Called when the client moves to another cluster, before that cluster gets a request. */
  readonly onReplaced?: (() => void) | undefined;
  /** If set, the client never moves to another cluster, and its warnings end with this advice. */
  readonly stayAdvice?: string | undefined;
  /** Whether a new client refuses to choose between clusters that have equal shares of its endpoints. */
  readonly refusesTie?: boolean;
  /**
   * Whether the client may be one of thousands. It then starts at a random address, and compares that with as few others
   * as a majority needs. A tie goes to the endpoint that is listed first.
   */
  readonly spreadsLoad?: boolean;
  /** The methods that may be called on a node that has no cluster, and so may yet join another. Default: none. */
  readonly diagnostics?: readonly string[];
}

export class HomeCluster {
  /** The ID of the client's cluster, once it is known. */
  id: string | undefined;
  /** Why a new client cannot choose a cluster, if it cannot. */
  conflict: string | undefined;
  /** The latest `FunkError` from `identify`. */
  rejection: FunkError | undefined;
  /** The result of each host name's last successful lookup. */
  readonly addresses: Map<string, readonly string[]> = new Map();
  readonly #options: HomeClusterOptions;
  /** Each admitted connection, which is closed by aborting it. */
  readonly #connections: Set<AbortController> = new Set();
  /** The connections to nodes that have no cluster, although the client has one. */
  readonly #restricted: WeakSet<AbortController> = new WeakSet();
  readonly #warned: Set<string> = new Set();
  /** The clusters that have been seen running beside this one, and so have not replaced it. */
  readonly #neighbors: Set<string> = new Set();
  /** The addresses that the names had when they last led to this cluster. */
  #formerAddresses: readonly string[] = [];
  /** The connections of last resort: to a stopped cluster, or to servers that have not revealed their cluster. */
  readonly #unidentified: Set<AbortController> = new Set();
  /** The cluster that the client has left. It may only have been down, or missing from DNS. */
  #formerId: string | undefined;
  #recheckTimer: NodeJS.Timeout | undefined;
  #successor: { readonly id: string; readonly since: number } | undefined;
  #how: DialOptions | undefined;
  #choosing: Promise<void> | undefined;
  #reviewing: Promise<void> | undefined;
  #firstSurvey: Survey | undefined;
  /** With `spreadsLoad`, this takes the place of the first survey. */
  #spotCheck: Survey | undefined;
  #latestSurvey: Survey | undefined;
  /** Which clusters have responded at which addresses, as `ID LABEL`. */
  readonly #sites: Set<string> = new Set();
  #createdMs: number | undefined;
  /** When a node of the client's cluster last responded, with or without a leader. */
  #respondedAt = 0;
  #roundTripMs = 0;
  #timer: NodeJS.Timeout | undefined;
  #isReachable = false;
  #isClosed = false;

  constructor(options: HomeClusterOptions) {
    this.#options = options;
  }

  get spreadsLoad(): boolean {
    return this.#options.spreadsLoad === true;
  }

  /** Must be called when a connection attempt starts. `how` is used for the connections of surveys. */
  onConnecting(how: DialOptions, label: string): void {
    this.#how = how;
    if (this.id !== undefined || !this.#hasChoice) return;
    if (!this.spreadsLoad) this.#firstSurvey ??= this.#survey(this.#options.endpoints(), FIRST_SURVEY);
    else if (!this.#wins(label, 1)) this.#spotCheck ??= this.#startSpotCheck([label]);
  }

  /** Rejects with the reason if a new connection must not be used. `label` names its address in messages. */
  async admit(client: Client, label: string, handshake: Handshake, connection: AbortController): Promise<void> {
    const { signal } = connection;
    const { id, lineage } = await this.#options.identify(client, signal, false).catch((error: unknown) => {
      if (error instanceof FunkError) {
        this.rejection = error;
        this.#reportForeign(label);
      }
      throw error;
    });
    handshake.onIdentified();
    this.#roundTripMs = handshake.roundTripMs;
    const stopped = id === NO_CLUSTER ? await findStopped(client, signal) : undefined;
    if (this.id === undefined && stopped !== undefined) await this.#chooseStopped(stopped, label, signal);
    else if (this.id === undefined && id) await this.#choose(id, label);
    else if (this.#choosing === undefined) this.#firstSurvey?.endIn(FINAL_CHOICE_MS);
    if (this.id !== undefined && id !== this.id) {
      const isReachable = await this.#findHome();
      if (id && id !== this.id) throw new Error(this.#reportForeign(label));
      if (stopped !== undefined && (isReachable || stopped.id !== this.id)) throw new Error(stoppedText(label));
      // A server that rejects the credentials is used as a last resort, so that the caller gets its error.
      const isUsable =
        !isReachable && (id === undefined || stopped !== undefined || this.#options.diagnostics !== undefined);
      if (!id && !isUsable) throw new Error(`${label} has not shown that it belongs to this client's cluster`);
    }
    signal.throwIfAborted();
    this.#noteResponse(id, label);
    if (id) this.#createdMs = lineage?.createdMs;
    if (id) this.#formerAddresses = [...this.addresses.values()].flat();
    if (id === NO_CLUSTER && this.id !== undefined && stopped === undefined) this.#restricted.add(connection);
    else this.#restricted.delete(connection);
    if (id === NO_CLUSTER && stopped === undefined) this.#admitLater(client, label, handshake, connection);
    if (stopped !== undefined || (id === undefined && this.id !== undefined)) this.#unidentified.add(connection);
    else this.#unidentified.delete(connection);
    this.#recheckLater();
    if (this.#connections.has(connection)) return;
    this.#connections.add(connection);
    signal.addEventListener('abort', () => {
      this.#connections.delete(connection);
      this.#unidentified.delete(connection);
    });
  }

  /** Returns true if an admitted connection may carry a call of this method. */
  allows(connection: AbortController, method: string): boolean {
    return !this.#restricted.has(connection) || this.#options.diagnostics?.includes(method) === true;
  }

  /** Must be called for each message that an admitted connection receives. */
  onMessage(connection: AbortController): void {
    if (!this.#restricted.has(connection) && !this.#unidentified.has(connection)) this.#respondedAt = performance.now();
  }

  /** Reports an address of a known cluster that has failed to connect because it presents another CA's certificate. */
  onFailed(label: string, reason: string): void {
    if (this.id !== undefined && UNKNOWN_CA.test(reason) && remember(this.#warned, label))
      this.#warn(
        `${label} is ignored because its CA is not trusted: it belongs to a different cluster, or the CA was rotated`,
      );
  }

  close(): void {
    this.#isClosed = true;
    clearTimeout(this.#timer);
    clearTimeout(this.#recheckTimer);
    this.#firstSurvey?.end();
    this.#spotCheck?.end();
    this.#latestSurvey?.end();
  }

  get #addressCount(): number {
    return this.#options.endpoints().reduce((sum, { host }) => sum + (this.addresses.get(host)?.length ?? 1), 0);
  }

  /** Whether the other addresses could overrule the one that responds first. */
  get #hasChoice(): boolean {
    return this.#addressCount >= (this.#options.refusesTie || this.spreadsLoad ? 2 : 3);
  }

  /** Surveys the endpoints, at most once a second, and resolves with true if one of them leads to this cluster. */
  async #findHome(): Promise<boolean> {
    this.#reviewing ??= this.#review();
    await settledWithin(this.#reviewing, VERDICT_WAIT_MS);
    return this.#isReachable;
  }

  #recheckLater(): void {
    if (this.#isClosed || (this.#formerId === undefined && this.#unidentified.size === 0)) return;
    this.#recheckTimer ??= setTimeout(() => {
      this.#recheckTimer = undefined;
      this.#reviewing ??= this.#review();
      this.#recheckLater();
    }, RECHECK_INTERVAL_MS).unref();
  }

  /** Warns once about an address that has responded for another cluster, and returns the message. */
  #reportForeign(label: string): string {
    const advice = this.#options.stayAdvice ?? 'check the endpoints and their DNS records';
    const text = `${label} belongs to a different cluster and is ignored: ${advice}`;
    if (remember(this.#warned, label)) this.#warn(text);
    return text;
  }

  /** Learns which cluster a starting node has joined. */
  #admitLater(client: Client, label: string, handshake: Handshake, connection: AbortController): void {
    const check = async (): Promise<void> => {
      if (connection.signal.aborted) return;
      const { id } = await this.#options.identify(client, AbortSignal.timeout(SURVEY_TIMEOUT_MS), false);
      if (id === NO_CLUSTER) timer.refresh();
      else await this.admit(client, label, handshake, connection);
    };
    const timer = setTimeout(() => void check().catch(() => connection.abort()), SURVEY_INTERVAL_MS / 2).unref();
  }

  /** Chooses the cluster that most of the addresses lead to. `first` is the one that has responded first, at `label`. */
  #choose(first: string, label: string): Promise<void> {
    const { refusesTie = false } = this.#options;
    const choose = async (): Promise<void> => {
      const compare = (): Promise<readonly Sighting[]> =>
        this.spreadsLoad ? this.#finishSpotCheck(first, label) : this.#finishFirstSurvey(first);
      const surveyed = this.#hasChoice ? await compare() : [];
      const seen = surveyed.map((one) => (labelOf(one) === label ? { ...one, id: one.id ?? first } : one));
      const listed = seen.flatMap(({ id }) => id ?? []);
      const ids = [...new Set(this.spreadsLoad ? [...listed, first] : [first, ...listed])];
      const [most = first, second] = ids.sort((a, b) => count(seen, b) - count(seen, a));
      const isTie = refusesTie && second !== undefined && count(seen, second) === count(seen, most);
      const labels = ids.flatMap((id) => seen.find((one) => one.id === id) ?? []).map(labelOf);
      this.conflict = isTie ? `${labels.join(' and ')} belong to different etcd clusters` : undefined;
      if (isTie) throw new Error(this.conflict);
      this.id ??= most;
      this.#noteNeighbors(seen);
    };
    this.#choosing ??= choose().finally(() => {
      this.#choosing = undefined;
    });
    return this.#choosing;
  }

  /** A new client settles for a stopped cluster, which still serves stale reads, only if no endpoint leads to another. */
  async #chooseStopped({ id }: StoppedCluster, label: string, signal: AbortSignal): Promise<void> {
    const survey = this.#survey(this.#addressCount > 1 ? this.#options.endpoints() : [], FIRST_SURVEY);
    const hasOther = (seen: readonly Sighting[]): boolean => seen.some((one) => one.id !== undefined);
    survey.endIn(CHOICE_MS + PROBE_ROUND_TRIPS * this.#roundTripMs);
    signal.addEventListener('abort', () => survey.end());
    const seen = await survey.result(hasOther);
    signal.throwIfAborted();
    // A client that never moves could not correct this choice.
    if (hasOther(seen) || this.#options.stayAdvice !== undefined) throw new Error(stoppedText(label));
    this.id ??= id;
  }

  /** Probes the first addresses that are not skipped, as many as the client's own needs for a majority. */
  #startSpotCheck(skipped: readonly string[]): Survey {
    return new Survey(this.#isClosed ? [] : this.#options.endpoints(), {
      ...FIRST_SURVEY,
      addressesMax: Math.floor(Math.min(this.#addressCount, FIRST_SURVEY.addressesMax) / 2),
      skips: (one) => skipped.includes(labelOf(one)),
      probe: (one, signal) => this.#probe(one, signal),
    });
  }

  /** Goes on to the remaining addresses only if they could overrule `first`. */
  async #finishSpotCheck(first: string, label: string): Promise<readonly Sighting[]> {
    if (this.#wins(label, 1)) return [];
    // The servers may have started since they were probed.
    if (this.#spotCheck === undefined || (this.#spotCheck.isOver && !this.#spotCheck.seen.some(({ id }) => id)))
      this.#spotCheck = this.#startSpotCheck([label]);
    this.#spotCheck.endIn(CHOICE_MS);
    const seen = await this.#spotCheck.result();
    const others = seen.filter((one) => labelOf(one) !== label);
    if (this.#wins(label, 1 + count(others, first))) return seen;
    this.#spotCheck = this.#startSpotCheck([label, ...this.#spotCheck.probed.map(labelOf)]);
    this.#spotCheck.endIn(CHOICE_MS);
    const rest = await this.#spotCheck.result();
    return seen.map((one) => rest.find((other) => other.id && labelOf(other) === labelOf(one)) ?? one);
  }

  /** Returns true if this many addresses, including the one at `label`, decide the choice. */
  #wins(label: string, votes: number): boolean {
    const total = Math.min(this.#addressCount, FIRST_SURVEY.addressesMax);
    const [at] = this.#options.endpoints();
    const isListedFirst = at !== undefined && label.split(' ')[0] === formatEndpoint(at);
    return isListedFirst ? 2 * votes >= total : 2 * votes > total;
  }

  #finishFirstSurvey(first: string): Promise<readonly Sighting[]> {
    const total = Math.min(this.#addressCount, FIRST_SURVEY.addressesMax);
    const isDecided = (seen: readonly Sighting[]): boolean => 2 * count(seen, first) > total;
    const waitMs = this.#options.stayAdvice === undefined ? CHOICE_MS : FINAL_CHOICE_MS;
    // The servers may have started since they were probed.
    if (this.#firstSurvey === undefined || (this.#firstSurvey.isOver && !isDecided(this.#firstSurvey.seen)))
      this.#firstSurvey = this.#survey(this.#options.endpoints(), FIRST_SURVEY);
    else if (!isDecided(this.#firstSurvey.seen)) this.#firstSurvey.probeMissing();
    this.#firstSurvey.endIn(waitMs);
    return this.#firstSurvey.result(isDecided);
  }

  /** Finds out where the endpoints lead. It repeats for as long as the client is waiting to follow another cluster. */
  async #review(): Promise<void> {
    const startedAt = performance.now();
    const members = this.#options.members?.() ?? [];
    const limits = { timeoutMs: SURVEY_TIMEOUT_MS + PROBE_ROUND_TRIPS * this.#roundTripMs, addressesMax: SURVEYED_MAX };
    this.#latestSurvey = this.#survey([...this.#options.endpoints(), ...members], limits);
    const all = await this.#latestSurvey.result();
    if (this.#isClosed) return;
    const seen = all.filter(({ at }) => !members.includes(at));
    if (this.#formerId !== undefined && 2 * count(seen, this.#formerId) > seen.filter(({ id }) => id).length)
      this.#follow(this.#formerId, seen);
    const [id, ...others] = new Set(seen.flatMap((one) => one.id ?? []));
    this.#isReachable = all.some((one) => one.id === this.id);
    if (this.#isReachable) {
      this.#noteNeighbors(seen);
      for (const connection of this.#unidentified) connection.abort();
    }
    const isUnanimous = seen.every((one) => one.id === id || isUnusedFamily(one, seen));
    const mayFollow = !this.#isReachable && others.length === 0 && this.#options.stayAdvice === undefined;
    const isNeighbor = this.#neighbors.has(id ?? '') || seen.some((one) => one.isBesideOriginal);
    const isCandidate = id !== undefined && mayFollow && (isUnanimous || !isNeighbor);
    // A stopped cluster names its successor, so there is no doubt to wait out.
    const named = all.find(({ stopped }) => stopped?.id === this.id)?.stopped?.successor;
    if (named !== undefined && named === id && mayFollow) this.#follow(named, seen);
    else if (!isCandidate) this.#successor = undefined;
    else {
      if (this.#successor?.id !== id) this.#successor = { id, since: performance.now() };
      const waitedMs = performance.now() - this.#successor.since;
      const isHomeSilent = this.#respondedAt < startedAt;
      const isEvident = isUnanimous || (isHomeSilent && seen.some((one) => this.#hasReplacedHome(one)));
      if (waitedMs >= FOLLOW_AFTER_MS || (isEvident && !this.#mayBeCached(seen))) this.#follow(id, seen);
    }
    this.#timer = setTimeout(() => {
      this.#reviewing = this.#successor && this.#review();
    }, SURVEY_INTERVAL_MS).unref();
  }

  /**
   * Returns true for a working cluster that was recovered from the data of the client's cluster, after its last response
   * and at one of its addresses. Any other may be a copy, while the client's cluster is only restarting.
   */
  #hasReplacedHome(one: Sighting): boolean {
    const { lineage } = one;
    if (lineage?.hasLeader !== true || lineage.createdMs !== this.#createdMs) return false;
    const label = labelOf(one);
    const wasMember = this.#options.members?.().some((member) => formatEndpoint(member) === label) === true;
    return lineage.recoveredAt > this.#respondedAt && (wasMember || this.#sites.has(`${this.id} ${label}`));
  }

  #noteResponse(id: string | undefined, label: string): void {
    if (!id) return;
    remember(this.#sites, `${id} ${label}`);
    if (id === this.id) this.#respondedAt = performance.now();
  }

  /** Returns true if a name may lead to another cluster only because DNS has not caught up with a move. */
  #mayBeCached(seen: readonly Sighting[]): boolean {
    return seen.some(
      ({ at, address }) => at.host !== address && at.host !== 'localhost' && this.#formerAddresses.includes(address),
    );
  }

  #follow(id: string, seen: readonly Sighting[]): void {
    const endpoints = new Set(seen.filter((one) => one.id === id).map(({ at }) => formatEndpoint(at)));
    const isReturn = id === this.#formerId;
    const what = isReturn
      ? 'is back: this client uses it again'
      : 'was restored or replaced: this client now uses the new cluster';
    this.#formerId = isReturn ? undefined : this.id;
    this.id = id;
    this.#createdMs = undefined;
    this.#successor = undefined;
    this.#warned.clear();
    this.#neighbors.clear();
    for (const connection of this.#connections) connection.abort();
    this.#warn(`the cluster at ${[...endpoints].join(', ')} ${what}, and has lost any locks and shards that it held`);
    this.#options.onReplaced?.();
  }

  #noteNeighbors(seen: readonly Sighting[]): void {
    for (const one of seen) {
      if (one.id === undefined || one.id === this.id) continue;
      remember(this.#neighbors, one.id);
      this.#reportForeign(labelOf(one));
    }
  }

  #survey(endpoints: readonly Endpoint[], limits: typeof FIRST_SURVEY): Survey {
    return new Survey(this.#isClosed ? [] : endpoints, { ...limits, probe: (one, signal) => this.#probe(one, signal) });
  }

  async #probe({ at, address }: Sighting, signal: AbortSignal): Promise<ServerIdentity> {
    const { credentials, options } = this.#how as DialOptions;
    // The survey has its own timeout, and a ping that times out would end the probe sooner.
    const how = { credentials, options: { ...options, 'grpc.keepalive_time_ms': -1 } };
    const client = await dial(at, address, how, signal);
    const { id, lineage } = await this.#options.identify(client, signal, false);
    this.#noteResponse(id, labelOf({ at, address }));
    // A node that a recovery has left behind keeps the old ID, and must not hold the client back.
    if (id !== undefined && (id === this.id || id === this.#formerId))
      await this.#options.identify(client, signal, true);
    if (id === NO_CLUSTER) return { stopped: await findStopped(client, signal) };
    const isForeign = id !== undefined && id !== (this.id ?? id);
    return { id, lineage, isBesideOriginal: isForeign && (await isBesideOriginal(client, signal)) };
  }

  #warn(text: string): void {
    if (this.#options.warn === undefined) emitWarning(text);
    else this.#options.warn(text);
  }
}

/** Servers that are not such a copy, including etcd, do not know the service. */
function isBesideOriginal(client: Client, signal: AbortSignal): Promise<boolean> {
  return checkHealth(client, new Metadata(), signal, BESIDE_ORIGINAL_SERVICE).then(
    ({ isServing }) => isServing,
    () => false,
  );
}

/** Servers whose cluster has not stopped, including etcd, do not know the service. */
function findStopped(client: Client, signal: AbortSignal): Promise<StoppedCluster | undefined> {
  return checkHealth(client, new Metadata(), signal, STOPPED_SERVICE).then(
    ({ trailers }) => {
      const [id, successor] = [STOPPED_ID_KEY, SUCCESSOR_ID_KEY].map((key) => trailers.get(key)[0]?.toString());
      return id && successor ? { id, successor } : undefined;
    },
    () => undefined,
  );
}

function stoppedText(label: string): string {
  return `${label} is ignored because its cluster has stopped in favor of another with the same name`;
}

function count(seen: readonly Sighting[], id: string): number {
  return seen.filter((one) => one.id === id).length;
}

/** Names an endpoint, followed by the address if it has a host name. */
export function labelOf({ at, address }: Pick<Sighting, 'at' | 'address'>): string {
  return at.host === address ? formatEndpoint(at) : `${formatEndpoint(at)} (${address})`;
}

/** Returns true if the servers behind a name respond only in the other address family, as with `localhost`. */
function isUnusedFamily({ at, address }: Sighting, seen: readonly Sighting[]): boolean {
  const responding = seen.filter((one) => one.at === at && one.id !== undefined);
  return responding.length > 0 && responding.every((one) => isIP(one.address) !== isIP(address));
}

/** Returns true if the item is new. A full set drops its oldest item. */
function remember(items: Set<string>, item: string): boolean {
  if (items.has(item)) return false;
  if (items.add(item).size > REMEMBERED_MAX) items.delete(items.values().next().value as string);
  return true;
}
