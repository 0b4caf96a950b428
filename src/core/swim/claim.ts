/**
 * Pure rules that decide which claims about a member are valid, and which of two claims wins. They follow SWIM §4.2 as
 * implemented in memberlist (serf-wire.md 8).
 */
import { equalBytes, utf8 } from '../../base/bytes.ts';
import type { SwimClaim, SwimMemberState } from './messages.ts';
import { META_BYTES_MAX } from './config.ts';

/**
 * Claims with an incarnation at or above this limit are rejected, because incarnations have 32 bits on the wire and an
 * accused member must be able to refute with a higher number.
 */
export const INCARNATION_LIMIT = 0xffff_fff0;
/**
 * The maximum accepted name length. memberlist's current limit is 128 bytes. Older versions had no limit, but an update
 * must fit in a packet.
 */
const NAME_BYTES_MAX = 255;
const VERSION_BYTES = 6;

export interface IncarnationState {
  readonly incarnation: number;
  readonly state: SwimMemberState;
}

/** Returns true if a received claim replaces the known state of another node (serf-wire.md 8.1 to 8.3). */
export function supersedes(claim: IncarnationState, held: IncarnationState): boolean {
  switch (claim.state) {
    case 'alive': // Only the member itself raises its incarnation, so a higher one is a refutation.
      return claim.incarnation > held.incarnation;
    case 'suspect':
      return held.state === 'alive' && claim.incarnation >= held.incarnation;
    case 'dead':
    case 'left':
      return isPresent(held.state) && claim.incarnation >= held.incarnation;
  }
}

/**
 * Returns true if a member in this state is considered present. This includes suspects, which are still probed, counted
 * and sent gossip.
 */
export function isPresent(state: SwimMemberState): boolean {
  return state === 'alive' || state === 'suspect';
}

export type ClaimFault = 'badName' | 'badAddress' | 'badVersions' | 'metaTooLarge' | 'badIncarnation';

/** Returns the reason that an alive claim is invalid regardless of the current state, or undefined if it is valid. */
export function validateClaim(claim: SwimClaim): ClaimFault | undefined {
  if (!isValidMemberName(claim.name)) return 'badName';
  if (claim.addressBytes.length !== 4 && claim.addressBytes.length !== 16) return 'badAddress';
  if (claim.meta.length > META_BYTES_MAX) return 'metaTooLarge';
  // A node's first alive message has incarnation 1.
  if (claim.incarnation === 0 || claim.incarnation >= INCARNATION_LIMIT) return 'badIncarnation';
  return areVersionsValid(claim.versions) ? undefined : 'badVersions';
}

export function isValidMemberName(name: string): boolean {
  return name.length > 0 && name.length <= NAME_BYTES_MAX && utf8(name).length <= NAME_BYTES_MAX;
}

/**
 * Returns true if there are six bytes, and the current memberlist and delegate versions are within their ranges.
 * memberlist checks only bytes 0 and 1, but a row with zero or contradictory versions makes every later push/pull in
 * the whole cluster fail (serf-wire.md 3.1).
 */
function areVersionsValid(versions: Uint8Array): boolean {
  if (versions.length !== VERSION_BYTES) return false;
  const [min, max, spoken, delegateMin, delegateMax, delegateSpoken] = versions as unknown as VersionTuple;
  return min > 0 && min <= spoken && spoken <= max && delegateMin <= delegateSpoken && delegateSpoken <= delegateMax;
}

type VersionTuple = readonly [number, number, number, number, number, number];

/** The input for version verification (serf-wire.md 8.6). */
export interface Versioned {
  readonly name: string;
  readonly versions: Uint8Array;
  readonly state: SwimMemberState;
}

/**
 * Returns the reason that the two member lists cannot be merged, or undefined if their protocol versions are
 * compatible. The live nodes determine the range of allowed versions, and all nodes must use a version in that range.
 */
export function versionConflict(remote: readonly Versioned[], local: readonly Versioned[]): string | undefined {
  const all = [...remote, ...local];
  for (const { what, offset } of VERSION_KINDS) {
    let lowest = 0;
    let highest = 255;
    for (const node of all) {
      if (node.state !== 'alive' || node.versions.length !== VERSION_BYTES) continue;
      lowest = Math.max(lowest, node.versions[offset] as number);
      highest = Math.min(highest, node.versions[offset + 1] as number);
    }
    const outside = all.find(({ versions }) => {
      const spoken = versions[offset + 2] ?? 0;
      return spoken < lowest || spoken > highest;
    });
    if (outside !== undefined) {
      const spoken = outside.versions[offset + 2] ?? 0;
      return `node ${outside.name} uses ${what} version ${spoken}, outside the supported range ${lowest} to ${highest}`;
    }
  }
  return undefined;
}

const VERSION_KINDS = [
  { what: 'memberlist', offset: 0 },
  { what: 'delegate', offset: 3 },
] as const;

export function sameAddress(
  a: { readonly addressBytes: Uint8Array; readonly port: number },
  b: { readonly addressBytes: Uint8Array; readonly port: number },
): boolean {
  return a.port === b.port && equalBytes(a.addressBytes, b.addressBytes);
}
