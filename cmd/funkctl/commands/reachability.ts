/**
 * `funkctl reachability`: pings all members with the Serf query `_serf_ping` and compares the acks with the member
 * list. It exits with code 0 if they match.
 */
import type { ManagementClient } from '../../../src/client.ts';
import { withNode } from '../connection.ts';
import { EXIT_REFUSED, ExitError } from '../exit-codes.ts';
import type { GlobalOptions } from '../options.ts';
import { printable, printIndented, printJson, printLine } from '../output.ts';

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
