/** Computes a user's permissions from its roles. */
import { unreachable } from '../../base/assert.ts';
import { compareBytes } from '../../base/bytes.ts';
import { MANAGEMENT_ROLES, type ManagementPermission, type AccessRequirement } from '../../model/security/access.ts';
import type { AuthUser, AuthView, KeyPermission } from '../../model/security/auth.ts';
import type { KeyRange } from '../../model/kv/kv.ts';

/** The role that grants all permissions. */
export const ROOT = 'root';
/** The permissions in ascending order. Each one includes those before it. */
const ORDER: readonly ManagementPermission[] = ['read', 'operate', 'admin'];

export class UserPermissions {
  readonly isRoot: boolean;
  /** The management permissions, in the order of {@link ManagementPermission}. */
  readonly management: readonly ManagementPermission[];
  readonly permissions: readonly KeyPermission[];
  readonly #read: Coverage;
  readonly #write: Coverage;

  constructor({ roles: names }: AuthUser, { roles }: Pick<AuthView, 'roles'>) {
    const highest = ORDER.findLastIndex((permission) => names.includes(MANAGEMENT_ROLES[permission]));
    this.isRoot = names.includes(ROOT);
    this.management = ORDER.slice(0, highest + 1);
    this.permissions = roles.filter(({ name }) => names.includes(name)).flatMap(({ permissions }) => permissions);
    this.#read = new Coverage(this.permissions.filter(({ allows }) => allows !== 'write'));
    this.#write = new Coverage(this.permissions.filter(({ allows }) => allows !== 'read'));
  }

  may(need: AccessRequirement): boolean {
    if (this.isRoot) return true;
    switch (need.kind) {
      case 'known':
        return true;
      case 'manage':
        return this.management.includes(need.permission);
      case 'readKeys':
        return this.#read.includes(need.range);
      case 'writeKeys':
        return this.#write.includes(need.range);
      default:
        return unreachable(need);
    }
  }
}

/** The keys from `from` (inclusive) to `end` (exclusive). If `end` is undefined, there is no upper bound. */
interface Span {
  readonly from: Uint8Array;
  readonly end: Uint8Array | undefined;
}

/** A union of key ranges. As in etcd, a range that spans adjacent ranges is also covered. */
class Coverage {
  readonly #spans: readonly Span[];

  constructor(ranges: readonly KeyRange[]) {
    const spans: Span[] = [];
    for (const span of ranges.map(toSpan).sort((a, b) => compareBytes(a.from, b.from))) {
      const last = spans.at(-1);
      if (last === undefined || (last.end !== undefined && compareBytes(last.end, span.from) < 0)) spans.push(span);
      else if (endsBefore(last, span)) spans[spans.length - 1] = { from: last.from, end: span.end };
    }
    this.#spans = spans;
  }

  includes(range: KeyRange): boolean {
    const requested = toSpan(range);
    // Find the last span that starts at or before the key.
    let low = 0;
    let high = this.#spans.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (compareBytes((this.#spans[middle] as Span).from, requested.from) <= 0) low = middle + 1;
      else high = middle;
    }
    const span = this.#spans[low - 1];
    if (span === undefined || endsBefore(span, requested)) return false;
    return span.end === undefined || compareBytes(requested.from, span.end) < 0;
  }
}

function endsBefore({ end }: Span, other: Span): boolean {
  if (end === undefined) return false;
  return other.end === undefined || compareBytes(end, other.end) < 0;
}

function toSpan({ key, rangeEnd }: KeyRange): Span {
  if (rangeEnd.length === 1 && rangeEnd[0] === 0) return { from: key, end: undefined };
  return { from: key, end: rangeEnd.length === 0 ? Buffer.concat([key, Uint8Array.of(0)]) : rangeEnd };
}
