/** The commands that act through gossip, like those of `serf`. */
import {
  CallRefusedError,
  type ClusterMember,
  type KeyOperation,
  type KeysAnswer,
  type ManagementClient,
} from '../../../src/client.ts';
import { invalidEndpointMessage, parseEndpoint } from '../../../src/model/endpoint.ts';
import { withNode } from '../connection.ts';
import { nodeResolver, readMembers, resolveNode } from '../host-names.ts';
import { EXIT_REFUSED, EXIT_USAGE, ExitError } from '../exit-codes.ts';
import { type GlobalOptions, tagFilter } from '../options.ts';
import { printable, printIndented, printJson, printLine, printNotice, printTable } from '../output.ts';

const GOSSIP_PORT = 7946;

/** `funkctl join`: makes a node join the members at the given gossip addresses. */
export async function joinAddresses(addresses: readonly string[], options: GlobalOptions): Promise<void> {
  const wrong = addresses.find((address) => (parseEndpoint(address, GOSSIP_PORT)?.port ?? 0) === 0);
  if (wrong !== undefined) throw new ExitError(EXIT_REFUSED, invalidEndpointMessage(wrong));
  const failures = await withNode(options, (client) => join(client, addresses));
  const responded = addresses.length - failures.length;
  for (const failure of failures) printNotice(`${printable(failure)}`);
  if (options.json) return printJson({ asked: addresses.length, answered: responded, failures });
  printLine(`${responded} of ${addresses.length} addresses responded`);
}

/**
 * Resolves with an error message for each address that did not respond, and rejects if none responded. Each address is
 * joined in a separate call, because a call with several addresses reports only how many of them responded.
 */
async function join(client: ManagementClient, addresses: readonly string[]): Promise<readonly string[]> {
  const results = await Promise.allSettled(addresses.map((address) => client.join([address])));
  const errors = results.flatMap((result, at) =>
    result.status === 'rejected' ? [{ address: addresses[at], error: result.reason as Error }] : [],
  );
  const other = errors.find(({ error }) => !isJoinFailure(error));
  if (errors.length === addresses.length && other !== undefined) throw other.error;
  const failures = errors.map(({ address, error }) =>
    isJoinFailure(error) ? error.message : `${address}: ${error.message}`,
  );
  if (errors.length === addresses.length) throw new ExitError(EXIT_REFUSED, printable(failures.join('; ')));
  return failures;
}

/** Returns true for a join failure, whose message already starts with the address. */
function isJoinFailure(error: Error): boolean {
  return error instanceof CallRefusedError && error.reason === 'FUNK_JOIN_FAILED';
}

/** `funkctl force-leave`: marks a failed member as left. */
export async function forceLeave(argument: string, prune: boolean, options: GlobalOptions): Promise<void> {
  const name = await withNode(options, async (client) => {
    const member = await resolveNode(client, argument);
    await client.forceLeave(member, { prune });
    return member;
  });
  if (options.json) return printJson({ member: name, left: true, pruned: prune });
  printLine(`Member ${name} has been ${prune ? 'removed' : 'marked as left'}`);
}

export interface EventArguments {
  readonly name: string;
  readonly payload: string;
  readonly coalesce: boolean;
}

/** `funkctl event`: sends a user event to all members. */
export async function sendEvent({ name, payload, coalesce }: EventArguments, options: GlobalOptions): Promise<void> {
  await withNode(options, (client) => client.sendEvent(name, { payload: Buffer.from(payload), coalesce }));
  if (options.json) return printJson({ event: name, sent: true });
  printLine(`Event '${name}' dispatched! Coalescing enabled: ${coalesce}`);
}

export interface QueryArguments {
  readonly name: string;
  readonly payload: string;
  readonly node: readonly string[];
  readonly tag: readonly string[];
  readonly ack: boolean;
  readonly relayFactor: string;
  readonly wait?: number;
}

/** `funkctl query`: sends a query and prints acks and responses as they arrive. */
export async function queryMembers(query: QueryArguments, options: GlobalOptions): Promise<void> {
  const { name, payload, node, tag, ack, relayFactor, wait } = query;
  if (!/^[0-5]$/.test(relayFactor)) throw new ExitError(EXIT_USAGE, `--relay-factor ${relayFactor}: expected 0 to 5`);
  const tags = Object.fromEntries(tag.map(tagFilter));
  const request = {
    name,
    payload: Buffer.from(payload),
    tags,
    wantsAck: ack,
    relayFactor: Number(relayFactor),
  };
  await withNode(options, async (client) => {
    const nodes = node.length === 0 ? [] : node.map(nodeResolver(await readMembers(client), 'running'));
    if (!options.json) printLine(`Query '${name}' dispatched`);
    for await (const message of client.query({
      ...request,
      nodes,
      ...(wait === undefined ? {} : { timeoutMs: wait }),
    })) {
      if (message.kind === 'response') {
        const text = Buffer.from(message.payload).toString();
        if (options.json) printJson({ kind: message.kind, from: message.from, payload: text }, 'line');
        else printResponse(message.from, text);
      } else if (options.json) printJson(message, 'line');
      else if (message.kind === 'ack') printLine(`Ack from '${message.from}'`);
      else {
        printLine(`Total Acks: ${message.acks}`);
        printLine(`Total Responses: ${message.responses}`);
      }
    }
  });
}

/** Indents the continuation lines of a response, so that they cannot be mistaken for another member's response. */
function printResponse(from: string, text: string): void {
  const [first, ...rest] = text.replace(/\r?\n$/, '').split(/\r?\n/);
  printLine(`Response from '${from}': ${first}`);
  for (const line of rest) printLine(`  | ${line}`);
}

const DONE: Readonly<Record<Exclude<KeyOperation, 'list'>, string>> = {
  install: 'Key installed',
  use: 'Primary key changed',
  remove: 'Key removed',
};

/** `funkctl keys`: shows and changes the gossip keys of all members, as `serf keys` does. */
export async function manageKeys(
  operation: KeyOperation,
  key: string | undefined,
  options: GlobalOptions,
): Promise<void> {
  const query = key === undefined ? {} : { key };
  const { response, silent, isUnknownKey } = await withNode(options, async (client) => {
    // List the members first, because one that does not respond may be marked as failed soon afterward.
    const { members } = await client.members({ status: 'alive' });
    // As in Serf, a member confirms the removal of a key that it never had.
    const before = operation === 'remove' ? await client.keys('list') : undefined;
    const result = await client.keys(operation, query);
    const isComplete = result.responses >= result.members;
    // The keys have already changed, so print the result even if the unresponsive members cannot be identified.
    return {
      response: result,
      isUnknownKey: before !== undefined && lacksKey(before, key ?? ''),
      silent: isComplete ? [] : await findUnresponsiveMembers(client, members).catch(() => []),
    };
  });
  if (options.json) printJson(response);
  else if (operation === 'list') printKeys(response);
  for (const { nodeId, text } of response.messages) printNotice(`${printable(nodeId)}: ${printable(text) || 'failed'}`);
  const problem = describeProblem(response, silent);
  if (problem !== undefined) throw new ExitError(EXIT_REFUSED, problem);
  if (isUnknownKey) printNotice('No node had this key, so nothing was removed: see funkctl keys list');
  else if (operation !== 'list' && !options.json)
    printLine(`${DONE[operation]} on ${response.responses} of ${response.members} nodes`);
}

/** Returns true if every member has listed its whole keyring, and none has the key. */
function lacksKey({ members, responses, messages, keys }: KeysAnswer, wanted: string): boolean {
  const encoded = Buffer.from(wanted, 'base64').toString('base64');
  return responses >= members && messages.length === 0 && keys.every(({ key }) => key !== encoded);
}

/** Returns an error message if any member failed or did not respond, which Serf also treats as an error. */
function describeProblem({ members, responses, failures }: KeysAnswer, silent: readonly string[]): string | undefined {
  if (responses >= members) return failures === 0 ? undefined : `${failures} of ${members} nodes reported failure`;
  const failed = failures === 0 ? '' : `, ${failures} of them with an error`;
  const noResponseNote = silent.length === 0 ? '' : `; no response from ${silent.map(printable).join(', ')}`;
  const advice = 'Repeat this command when all nodes are back, and keep the old key until then';
  return `${responses} of ${members} nodes responded${failed}${noResponseNote}. ${advice}`;
}

/**
 * Returns the names of the members that do not respond to a ping. This is needed because the response to a key
 * operation reports only how many members are missing.
 */
async function findUnresponsiveMembers(
  client: ManagementClient,
  members: readonly ClusterMember[],
): Promise<readonly string[]> {
  const silent = new Set(members.map(({ name }) => name));
  for await (const name of pingMembers(client)) silent.delete(name);
  return [...silent];
}

function printKeys({ keys, primaryKeys, members }: KeysAnswer): void {
  const primary = new Map(primaryKeys.map(({ key, members: count }) => [key, count]));
  const rows = [...keys]
    .sort((a, b) => (primary.get(b.key) ?? 0) - (primary.get(a.key) ?? 0) || (a.key < b.key ? -1 : 1))
    .map(({ key, members: count }) => {
      const uses = primary.get(key);
      return [printable(key), `[${count}/${members}]`, uses === undefined ? '' : `primary [${uses}/${members}]`];
    });
  if (rows.length > 0) printTable(rows);
}

/** `funkctl rtt`: estimates the round-trip time between two members from their network coordinates. */
export async function showRoundTrip(from: string, to: string | undefined, options: GlobalOptions): Promise<void> {
  const response = await withNode(options, async (client) => {
    const resolve = nodeResolver(await readMembers(client), 'running');
    return await client.roundTrip(resolve(from), to && resolve(to));
  });
  if (options.json) return printJson(response);
  const { seconds } = response;
  printLine(
    `Estimated ${printable(response.from)} <-> ${printable(response.to)} rtt: ${(seconds * 1_000).toFixed(3)} ms`,
  );
}

// `funkctl reachability`: pings all members with the Serf query `_serf_ping` and compares the acks with the member
// list. It exits with code 0 if they match.

interface ReachabilityResult {
  readonly total: number;
  readonly live: readonly string[];
  readonly acked: readonly string[];
  readonly duplicates: readonly string[];
  readonly missing: readonly string[];
  readonly unexpected: readonly string[];
  readonly seconds: number;
  readonly lastAckSeconds: number;
}

export interface ReachabilityOptions extends GlobalOptions {
  /** Whether to also print each ack and the timings. */
  readonly verbose: boolean;
}

export async function testReachability(options: ReachabilityOptions): Promise<void> {
  const reached = await withNode(options, (client) => measureReachability(client, options));
  if (options.json) printJson(reached);
  else report(reached, options);
  if (reached.missing.length + reached.unexpected.length + reached.duplicates.length > 0)
    throw new ExitError(EXIT_REFUSED, 'the members that responded differ from those that gossip lists as alive');
}

async function measureReachability(
  client: ManagementClient,
  { json, verbose }: ReachabilityOptions,
): Promise<ReachabilityResult> {
  const { members } = await client.members();
  const gossiped = members.filter(({ serfState }) => serfState !== '');
  const live = gossiped.filter(({ serfState }) => serfState === 'alive').map(({ name }) => name);
  if (!json) {
    printLine(`Total members: ${gossiped.length}, live members: ${live.length}`);
    printLine('Starting reachability test...');
  }
  const acked = new Set<string>();
  const duplicates = new Set<string>();
  const startedAt = performance.now();
  let lastAt = startedAt;
  for await (const from of pingMembers(client)) {
    lastAt = performance.now();
    if (acked.has(from)) duplicates.add(from);
    acked.add(from);
    if (verbose && !json) printIndented(`Ack from '${from}'`);
  }
  return {
    total: gossiped.length,
    live,
    acked: [...acked],
    duplicates: [...duplicates],
    missing: live.filter((name) => !acked.has(name)),
    unexpected: [...acked].filter((name) => !live.includes(name)),
    seconds: (performance.now() - startedAt) / 1_000,
    lastAckSeconds: (lastAt - startedAt) / 1_000,
  };
}

/** Pings all members and yields their names as their acks arrive. */
export async function* pingMembers(client: ManagementClient): AsyncGenerator<string, void, undefined> {
  for await (const message of client.query({ name: '_serf_ping', wantsAck: true }))
    if (message.kind === 'ack') yield message.from;
}

function report(reached: ReachabilityResult, { verbose }: ReachabilityOptions): void {
  const { duplicates, missing, unexpected, seconds, lastAckSeconds } = reached;
  if (verbose)
    printLine(`Query time: ${seconds.toFixed(2)} sec, time to last response: ${lastAckSeconds.toFixed(2)} sec`);
  for (const name of duplicates) printLine(`Duplicate response from '${printable(name)}'`);
  if (duplicates.length > 0) printLine('Two processes seem to use the same node id: each needs its own.');
  if (unexpected.length > 0) {
    printLine('These members responded, but gossip does not list them as alive:');
    printNames(unexpected);
    printLine(
      'They may have just joined or been wrongly marked as failed: check for packet loss and overloaded machines.',
    );
  }
  if (missing.length > 0) {
    printLine('These members are listed as alive, but did not respond:');
    printNames(missing);
    printLine(
      'They may have just failed. If they are running, UDP packets to or from them are being lost: check firewalls, NAT, their advertised addresses ' +
        'and the load on their machines.',
    );
  }
  if (duplicates.length + unexpected.length + missing.length === 0) printLine('Successfully contacted all live nodes');
}

function printNames(names: readonly string[]): void {
  for (const name of names) printIndented(name);
}
