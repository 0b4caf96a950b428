/** Converts the reports of each interface to one form. */
import type { ClusterMember } from '../../src/client.ts';
import type { NodeEvent } from '../../src/index.ts';
import type { Fields } from '../lib/agent-rpc.ts';

/** What a member has learned: `alive NAME VALUE`, `failed NAME`, `left NAME` or `event NAME`. */
export type Sighting = string;

/** The tag whose value the benchmark changes. */
export const TAG = 'trial';

export function sightingOfMember(status: string, name: string, value = ''): Sighting {
  return status === 'alive' ? `alive ${name} ${value}` : `${status} ${name}`;
}

export function sightingOfEvent(event: NodeEvent): Sighting | undefined {
  if (event.kind === 'userEvent') return `event ${event.name}`;
  if (!event.kind.startsWith('member') || !('member' in event) || typeof event.member !== 'object') return undefined;
  return sightingOfMember(event.member.status, event.member.name, event.member.tags.get(TAG));
}

export function sightingOfWatch({ serfState, name, tags }: ClusterMember): Sighting {
  return sightingOfMember(serfState, name, tags[TAG]);
}

/** Converts a record of the Serf RPC's `stream`, or the response to its `members`. */
export function sightingsOfRecord(record: Fields): Sighting[] {
  if (record['Event'] === 'user') return [`event ${String(record['Name'])}`];
  const members = (record['Members'] ?? []) as readonly {
    Status: string;
    Name: string;
    Tags?: Record<string, string>;
  }[];
  return members.map(({ Status, Name, Tags }) => sightingOfMember(Status, Name, Tags?.[TAG]));
}

const LOGGED_STATUSES: Readonly<Record<string, string>> = {
  Join: 'alive',
  Update: 'alive',
  Leave: 'left',
  Failed: 'failed',
};

/** Converts a line of a Serf agent's log, which does not have the tag's value. */
export function sightingOfLog(line: string, tagValue: string): Sighting | undefined {
  const [, kind = '', name = ''] = /EventMember(\w+)(?: \(forced\))?: (\S+)/.exec(line) ?? [];
  const status = LOGGED_STATUSES[kind];
  return status === undefined ? undefined : sightingOfMember(status, name, tagValue);
}
