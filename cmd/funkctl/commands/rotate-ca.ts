/**
 * `funkctl certificate rotate-ca`: rotates the cluster's CA in phases. Each phase starts when all live nodes are ready.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { CallRefusedError, type ManagementClient, UnreachableError } from '../../../src/client.ts';
import { withNode } from '../connection.ts';
import { EXIT_REFUSED, ExitError } from '../exit-codes.ts';
import type { GlobalOptions } from '../options.ts';
import { printable, printJson, printLine } from '../output.ts';

type Answer = Awaited<ReturnType<ManagementClient['rotateCa']>>;

const POLL_INTERVAL_MS = 300;
/** The timeout for each phase. Nodes normally need about a second. */
const PHASE_TIMEOUT_MS = 60_000;
const TRANSIENT_REASONS: readonly string[] = [
  'FUNK_NO_LEADER',
  'FUNK_NOT_LEADER',
  'FUNK_LEADER_UNREACHABLE',
  'FUNK_OUTCOME_UNKNOWN',
];
const DONE: Readonly<Record<string, string>> = {
  trusting: 'All nodes trust both CAs.',
  signing: 'All nodes have a certificate from the new CA.',
  ended: 'The old CA is no longer trusted. Users who have not renewed their credential must log in again.',
};
const NOT_DONE: Readonly<Record<string, string>> = {
  trusting: 'do not trust the new CA yet',
  signing: 'do not have a certificate from the new CA yet',
  ended: 'still trust the old CA',
};
const NEXT_STEPS: readonly string[] = [
  'Users and programs still have credentials from the old CA, which remains trusted. funkctl renews a credential when it is used; run "funkctl certificate DIR" to renew exported files.',
  'When all credentials are renewed, remove the old CA: funkctl certificate rotate-ca --drop-old',
];

/** Rotates the CA. Each step opens a new connection, which also renews the current user's credential. */
export async function rotateAuthority(dropOldCa: boolean, options: GlobalOptions): Promise<void> {
  const say = (text: string): void => {
    if (!options.json) printLine(text);
  };
  let answer = await step({}, options);
  for (let since = Date.now(); !isComplete(answer, dropOldCa); ) {
    const { phase, exchange, waitingFor } = answer;
    if (waitingFor.length > 0 && Date.now() - since > PHASE_TIMEOUT_MS) throw notReady(answer);
    if (waitingFor.length > 0) await sleep(POLL_INTERVAL_MS);
    // The user's credential must be reissued by the new CA before the old CA is dropped.
    else if (phase === 'signing') await withNode(options, (client) => client.whoAmI());
    const next = await step({ exchange, dropsFormer: dropOldCa && phase === 'signing' }, options);
    if (next.phase !== phase) {
      say(DONE[phase] ?? phase);
      since = Date.now();
    }
    answer = next;
  }
  if (options.json) return printJson(answer);
  say(DONE[answer.phase] ?? answer.phase);
  if (answer.away.length > 0) say(`These nodes are down and will need a token to rejoin: ${names(answer.away)}`);
  if (answer.phase === 'signing') for (const line of NEXT_STEPS) say(line);
}

function isComplete({ phase, waitingFor }: Answer, dropOldCa: boolean): boolean {
  return waitingFor.length === 0 && phase === (dropOldCa ? 'ended' : 'signing');
}

/** Performs one step, and retries while the cluster elects a leader. This is safe because steps are idempotent. */
async function step(given: Parameters<ManagementClient['rotateCa']>[0], options: GlobalOptions): Promise<Answer> {
  const hasStarted = given?.exchange !== undefined;
  for (const until = Date.now() + PHASE_TIMEOUT_MS; ; await sleep(POLL_INTERVAL_MS)) {
    try {
      return await withNode(options, (client) => client.rotateCa(given));
    } catch (error) {
      const isTransient =
        error instanceof CallRefusedError
          ? TRANSIENT_REASONS.includes(error.reason)
          : error instanceof UnreachableError && hasStarted;
      if (!isTransient || Date.now() > until) throw error;
    }
  }
}

function notReady({ phase, waitingFor }: Answer): ExitError {
  const what = `these nodes ${NOT_DONE[phase] ?? ''} (see their logs): ${names(waitingFor)}`;
  return new ExitError(
    EXIT_REFUSED,
    `${what}. Wait for them (or stop or remove them), then repeat this command to continue; no progress is lost`,
  );
}

function names(nodes: readonly string[]): string {
  return nodes.map(printable).join(', ');
}
