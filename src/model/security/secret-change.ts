/**
 * The `fn.secret` tag, which shows how far each node is in a change of the secret. It has an ID for each of the node's
 * secrets, in their order, with a `+` after the newer one if the node knows which that is: `4f09a1,c277e0+`.
 */
import { SECRET_DOMAIN_PREFIX } from './identity.ts';

/** An ID is the start of the secret's trust domain, which the certificates show in full to anyone who connects. */
const ID_LENGTH = 6;
const TAG = /^[\da-f]{6}\+?(?:,[\da-f]{6}\+?)?$/;

export interface HeldSecrets {
  /** The node signs and encrypts with the first secret, and accepts all. */
  readonly ids: readonly string[];
  readonly newer: string | undefined;
}

export function secretId(domain: string): string {
  return domain.slice(SECRET_DOMAIN_PREFIX.length, SECRET_DOMAIN_PREFIX.length + ID_LENGTH);
}

export function secretTag(domains: readonly string[], newer: string | undefined): string {
  return [...new Set(domains)].map((domain) => secretId(domain) + (domain === newer ? '+' : '')).join();
}

/** Returns undefined for a node that has no secret, or is too old to report it. */
export function parseSecretTag(text: string = ''): HeldSecrets | undefined {
  if (!TAG.test(text)) return undefined;
  return { ids: text.replaceAll('+', '').split(','), newer: /(\w+)\+/.exec(text)?.[1] };
}

export function acceptEachOther({ ids: ours }: HeldSecrets, { ids: theirs }: HeldSecrets): boolean {
  return ours.includes(theirs[0] ?? '') && theirs.includes(ours[0] ?? '');
}

export interface SecretGroup {
  readonly ids: readonly string[];
  readonly nodes: readonly string[];
  /** The last step of the guide that these nodes have done, from 0 to 3, or undefined if the direction is unknown. */
  readonly step: number | undefined;
}

/** Groups the nodes that have the same secrets in the same order. The group that is furthest behind comes first. */
export function groupBySecrets(
  members: readonly { readonly name: string; readonly secrets?: HeldSecrets | undefined }[],
): SecretGroup[] {
  const known = members.flatMap(({ name, secrets }) => (secrets === undefined ? [] : [{ name, ...secrets }]));
  const [newer, ...disputed] = new Set(known.flatMap((one) => one.newer ?? []));
  const isOneChange = disputed.length === 0 && new Set(known.flatMap(({ ids }) => ids)).size === 2;
  const stepOf = ([first, second]: readonly string[]): number | undefined => {
    if (newer === undefined || !isOneChange) return undefined;
    if (second === undefined) return first === newer ? 3 : 0;
    return first === newer ? 2 : 1;
  };
  return [...new Set(known.map(({ ids }) => ids.join()))]
    .map((text) => ({
      ids: text.split(','),
      nodes: known.flatMap(({ name, ids }) => (ids.join() === text ? name : [])),
    }))
    .map((group) => ({ ...group, step: stepOf(group.ids) }))
    .sort((a, b) => (a.step ?? 0) - (b.step ?? 0));
}
