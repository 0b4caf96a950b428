/**
 * Implements the filters of `members-filtered`, which are regular expressions that must match the whole name, status or
 * tag value. See serf-wire.md 20.3.
 */
import { compilePattern } from '../../base/pattern.ts';
import type { Member } from '../../model/member.ts';

export interface MemberFilter {
  readonly name: string;
  readonly status: string;
  /** The expressions by tag name. A missing tag is treated as an empty string. */
  readonly tags: ReadonlyMap<string, string>;
}

/** Returns the matching members, or undefined if an expression is invalid. */
export function filterMembers<M extends Member>(
  members: readonly M[],
  { name, status, tags }: MemberFilter,
): M[] | undefined {
  const byName = compileOptional(name);
  const byStatus = compileOptional(status);
  const byTags = [...tags].map(([tag, expression]) => ({ tag, matches: anchored(expression) }));
  if (byName === undefined || byStatus === undefined) return undefined;
  if (byTags.some(({ matches }) => matches === undefined)) return undefined;
  return members.filter(
    (member) =>
      byName(member.name) &&
      byStatus(member.status) &&
      byTags.every(({ tag, matches }) => matches?.(member.tags.get(tag) ?? '')),
  );
}

function compileOptional(expression: string): ((text: string) => boolean) | undefined {
  return expression === '' ? () => true : anchored(expression);
}

function anchored(expression: string): ((text: string) => boolean) | undefined {
  // As in a Serf agent, the anchors are added without grouping, so `a|b` means `^a` or `b$`.
  return compilePattern(`^${expression}$`);
}
