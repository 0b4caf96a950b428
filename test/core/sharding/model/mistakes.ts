/** The planted bugs from docs/internals/ownership.md section 8. Each breaks one rule, and the model must detect it. */
import { isAttachedBoot, type LogIndex } from '../../../../src/model/ids.ts';
import { OWNERSHIP_RULES, type OwnershipRules } from '../../../../src/core/sharding/rules.ts';
import type { RunOptions } from './cluster.ts';

function outlivesAllBut(missed: Parameters<OwnershipRules['mayOutlive']>[1]): Partial<OwnershipRules> {
  return { mayOutlive: (boot, event) => event !== missed && isAttachedBoot(boot) };
}

const MISTAKES: Readonly<Record<string, Partial<OwnershipRules>>> = {
  'O-1: old owners keep serving while a map is pending': { mayServe: (byActive) => byActive },
  'O-2: a grant counts from its receipt': { grantCountsFrom: (grant) => grant.receivedAt },
  'O-3: the grant of the predecessor is kept': { keepsAtReadiness: (what) => what === 'grant' },
  'O-3: open requests are kept': { keepsAtReadiness: (what) => what === 'openRequests' },
  'O-7: winners start on the proposal': { mayServe: (byActive, byPending) => byPending ?? byActive },
  'O-9: granting without a leader lease': { mayGrant: (leader) => leader.isReady && !leader.isSuspended },
  'O-11: no floor': { floor: () => 0 as LogIndex },
  'O-11: the floor rises when the commit is applied': { floor: (versions) => versions.active },
  'O-13: a new boot is trusted without a lock': { isProvenDead: () => true },
  'O-13: a lock on another directory is trusted': { isProvenDead: (_, newer) => newer.exitedBoot !== undefined },
  'O-15: an owner with the ID of the previous leader is taken for that leader': {
    priorGrantsEndAt: (times) => times.ledAt,
  },
  'O-14: a new leader does not wait for old leases to expire': {
    lastGrantAt: (times) => times.recordedAt ?? Number.NEGATIVE_INFINITY,
  },
  'O-17: any acknowledgement will do': { isAcknowledged: (released) => released > 0 },
  'O-24: a holder uses the lease that the cluster was created with': { grantDuration: (ms) => ms.initial },
  'O-26: a change to a shorter lease is completed immediately': { longLeasesEndAt: (times) => times.since },
  'O-36: an application exits with its node': outlivesAllBut('exit'),
  'O-36: an application stops with its node': outlivesAllBut('stop'),
  "O-36: an application's lease ends with its node's leadership": outlivesAllBut('leadership'),
  'section 1: an owner is known by its id alone': { isSameOwner: (a, b) => a.node === b.node },
};

const SETTINGS: Readonly<Record<string, Partial<RunOptions>>> = {
  "O-35: an application's lease counts from its receipt": { applicationMistake: 'countsFromReceipt' },
  'O-38: a closed stream is trusted': { applicationMistake: 'trustsClosedStream' },
  'section 1: no margin for clocks that run apart': { config: { clockDrift: 0 } },
  'section 1: nobody looks for a suspended guest': { ignoresJumps: true },
};

export const WITH_APPLICATIONS: Partial<RunOptions> = {
  hasApplications: true,
  config: { releaseTimeoutMs: 2_000 },
  calmMs: 12_000,
};

export const PLANTED: readonly string[] = [...Object.keys(MISTAKES), ...Object.keys(SETTINGS)];

/** Returns the run options that plant the given bug. */
export function plant(mistake: string): Partial<RunOptions> {
  const rules = { ...OWNERSHIP_RULES, ...MISTAKES[mistake] };
  const changesTiming = /^O-2[4-6]/.test(mistake);
  const hasApplications = /^O-3[4-9]/.test(mistake);
  return {
    rules,
    hasInsideChecks: false,
    changesTiming,
    ...(hasApplications && WITH_APPLICATIONS),
    ...SETTINGS[mistake],
  };
}
