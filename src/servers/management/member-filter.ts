/**
 * Filters members by regular expressions for name, status and tags. As in Serf, an expression must match the whole
 * value.
 */
import { compilePattern, PATTERN_LENGTH_MAX } from '../../base/pattern.ts';
import type { ListMembersRequest__Output } from '../../gen/funk/v1/ListMembersRequest.ts';
import type { Member } from '../../gen/funk/v1/Member.ts';
import { InvalidRequestError } from '../../api/management/errors.ts';

type Test = (text: string) => boolean;

/**
 * The maximum number of tag filters. It is limited because each expression is compiled and matched against every
 * member, which blocks the event loop.
 */
const TAG_FILTERS_MAX = 64;

/**
 * Creates a filter from a request. An empty expression matches everything.
 *
 * @throws {InvalidRequestError} if an expression is invalid.
 */
export function memberFilter({ name, status, tags }: ListMembersRequest__Output): (member: Member) => boolean {
  if (tags.length > TAG_FILTERS_MAX)
    throw new InvalidRequestError(`a request may filter by at most ${TAG_FILTERS_MAX} tags`);
  const isNamed = compileFullMatch('name', name);
  const isInState = compileFullMatch('status', status);
  const wanted = tags.map((tag) => [tag.name, compileFullMatch(`tag ${tag.name}`, tag.value)] as const);
  return (member) =>
    isNamed(member.name ?? '') &&
    isInState(member.serfState ?? '') &&
    wanted.every(([tag, fits]) => fits(member.tags?.find((held) => held.name === tag)?.value ?? ''));
}

/**
 * Compiles an expression that must match the whole value. Expressions are untrusted input, so they are matched without
 * backtracking.
 */
function compileFullMatch(what: string, expression: string): Test {
  if (expression === '') return () => true;
  const test = compilePattern(`^(?:${expression})$`);
  if (test !== undefined) return test;
  throw new InvalidRequestError(
    `the filter for ${what} must be an RE2 regular expression of at most ` +
      `${PATTERN_LENGTH_MAX} characters: ${expression}`,
  );
}
