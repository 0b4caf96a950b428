/** Converts the members to table rows, and filters and sorts them. */
import { endpointHealth } from '../../../model/gossip/endpoint-health.ts';
import { TAG_SERVICE_NAME, TAG_ZONE } from '../../../model/gossip/tags.ts';
import { stateWord } from '../../../model/node/member-list.ts';
import { shardsByNode } from '../../../model/shards/shard-map.ts';
import type { MemberPart } from './messages.ts';
import type { ClusterState } from './cluster-state.ts';
import { nodeLabels } from './node-labels.ts';
import type { KnownVitals, Vitals } from './vitals.ts';

export interface MemberRow {
  readonly name: string;
  /** The name to display, which is the host name if the ID was generated. */
  readonly label: string;
  /** The state, as `funkctl members` shows it. */
  readonly status: string;
  readonly role: string;
  readonly zone: string;
  readonly service: string;
  readonly address: string;
  /** The number of shards, or undefined if the node that serves the page has no shard map. */
  readonly shards: number | undefined;
  readonly since: MemberPart['since'];
  readonly tags: Readonly<Record<string, string>>;
}

type RowColumn = 'name' | 'status' | 'role' | 'zone' | 'service' | 'address' | 'shards' | 'since';
type VitalsColumn = 'version' | 'lease' | 'delay' | 'room';
export type Column = RowColumn | VitalsColumn;

/** The sort key for each vitals column. */
const VITALS_SORT_KEYS: Readonly<Record<VitalsColumn, (vitals: Vitals) => string | number | undefined>> = {
  version: ({ version }) => version.replace(/\d+/g, (digits) => digits.padStart(8, '0')),
  lease: ({ holdsLease, leaseAgeMs }) => (holdsLease === false ? Number.POSITIVE_INFINITY : leaseAgeMs),
  delay: ({ loopDelayMs }) => loopDelayMs,
  room: ({ freeBytes }) => freeBytes,
};

export function isVitalsColumn(column: Column): column is VitalsColumn {
  return column in VITALS_SORT_KEYS;
}

export function toMemberRows(clusterState: ClusterState): readonly MemberRow[] {
  const { members, map } = clusterState;
  const shards = new Map(shardsByNode(map));
  const labels = nodeLabels(members);
  return members.map((member) => ({
    name: member.name,
    label: labels.of(member.name),
    status: stateWord(member),
    role: roleText(member),
    zone: member.tags[TAG_ZONE] ?? '',
    service: member.tags[TAG_SERVICE_NAME] ?? '',
    address: member.address,
    shards: map && (shards.get(member.name) ?? 0),
    since: member.since,
    tags: member.tags,
  }));
}

/** Returns the status to display. For a live member whose endpoints are not healthy, it is their health. */
export function displayedStatus({ status, tags }: MemberRow): string {
  const health = endpointHealth((name) => tags[name]);
  return status === 'alive' && health !== 'healthy' ? health : status;
}

function cellValue(row: MemberRow, column: RowColumn): string | number | undefined {
  if (column === 'name') return row.label;
  return column === 'status' ? displayedStatus(row) : row[column];
}

/** Returns the lowercase texts that a filter matches in a column. */
function searchedTexts(row: MemberRow, column: RowColumn): readonly string[] {
  const shown = String(cellValue(row, column)).toLowerCase();
  if (column === 'name') return [shown, shown.replace(/ \(.*/, ''), row.name.toLowerCase()];
  if (column === 'address') return [shown, shown.replace(/:\d+$/, '')];
  return column === 'role' && (shown === 'leader' || shown === 'voter or spare') ? [shown, 'voter'] : [shown];
}

function roleText({ role, kind, raft, isRemoved }: MemberPart): string {
  switch (role) {
    case 'Leader':
      return 'leader';
    case 'Follower':
      return 'voter';
    case 'NonVoter':
      return raft !== '' ? 'learner' : kind === 'voter' && !isRemoved ? 'spare' : 'non-voter';
    case 'NonMember':
      return kind === '' ? 'serf agent' : 'non-member';
    case 'Unknown':
      return kind === 'voter' ? 'voter or spare' : kind;
  }
}

/**
 * Filters the rows by search terms, all of which must match. `web` matches a part of any column, `zone:a` the whole of
 * one column, `zone:a*` its start, and `rack=7` a tag. A leading `-` negates a term, and quotes let it contain spaces.
 */
export function filterMemberRows(rows: readonly MemberRow[], text: string): readonly MemberRow[] {
  const terms = text.toLowerCase().match(/(?:[^\s"]|"[^"]*"?)+/g) ?? [];
  const tests = terms.map((term) => parseFilterTerm(term.replaceAll('"', '')));
  return tests.length === 0 ? rows : rows.filter((row) => tests.every((test) => test(row)));
}

const COLUMNS: readonly RowColumn[] = ['name', 'status', 'role', 'zone', 'service', 'address'];

function parseFilterTerm(word: string): (row: MemberRow) => boolean {
  if (word.startsWith('-') && word.length > 1) {
    const test = parseFilterTerm(word.slice(1));
    return (row) => !test(row);
  }
  const [, name = '', sign = '', value = ''] = /^([^:=]+)([:=])(.*)$/.exec(word) ?? [];
  // The table's heading for the status is "State".
  const column = COLUMNS.find((one) => one === (name === 'state' ? 'status' : name));
  const matches = (text: string): boolean =>
    value.endsWith('*') ? text.startsWith(value.slice(0, -1)) : text === value;
  if (sign === ':' && column !== undefined) return (row) => searchedTexts(row, column).some(matches);
  if (sign === '=')
    return ({ tags }) =>
      Object.entries(tags).some(([tag, held]) => tag.toLowerCase() === name && matches(held.toLowerCase()));
  return (row) => COLUMNS.some((one) => searchedTexts(row, one).some((text) => text.includes(word)));
}

/** Sorts the rows. Rows without a value come last in both directions. */
export function sortMemberRows(
  rows: readonly MemberRow[],
  { column, isDown }: { readonly column: Column; readonly isDown: boolean },
  known?: KnownVitals,
): readonly MemberRow[] {
  const sign = isDown ? -1 : 1;
  const valueOf = (row: MemberRow): string | number | undefined => {
    if (!isVitalsColumn(column)) return cellValue(row, column);
    const vitals = known?.get(row.name);
    return vitals ? VITALS_SORT_KEYS[column](vitals) : undefined;
  };
  return [...rows].sort((a, b) => {
    const x = valueOf(a);
    const y = valueOf(b);
    if (x === undefined || y === undefined) return Number(x === undefined) - Number(y === undefined);
    return (x === y ? (a.label < b.label ? -1 : 1) : x < y ? -1 : 1) * sign;
  });
}
