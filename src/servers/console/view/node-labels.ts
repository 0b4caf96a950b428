/**
 * The names under which the page shows nodes. People know their machines by host name, so it replaces a generated ID.
 * Labels are only for display: links and requests use the ID.
 */
import { buildMemberFacts } from '../../../model/health/member-facts.ts';
import { GENERATED_ID, ID_IN_TEXT } from '../../../model/text/node-names.ts';
import type { MemberPart } from './messages.ts';

const ID_PREFIX_MIN = 4;

export interface NodeLabels {
  /** Returns `pi1`, `pi1 (3fa9)` if the host name alone is ambiguous, or else the ID. */
  readonly of: (id: string) => string;
  /** Replaces the IDs in a sentence, which must not contain a command. */
  readonly inText: (text: string) => string;
}

type Members = readonly Pick<MemberPart, 'name' | 'status' | 'tags'>[];

/** Many components need the labels, and a cluster can have thousands of members. */
const CACHE: WeakMap<Members, NodeLabels> = new WeakMap();

export function nodeLabels(members: Members): NodeLabels {
  const cached = CACHE.get(members);
  if (cached !== undefined) return cached;
  const labels = labelsById(members);
  const of = (id: string): string => labels.get(id) ?? id;
  const created: NodeLabels = { of, inText: (text) => text.replace(ID_IN_TEXT, of) };
  CACHE.set(members, created);
  return created;
}

function labelsById(members: Members): ReadonlyMap<string, string> {
  const ids = new Set(members.map(({ name }) => name.toLowerCase()));
  const hosts = new Map<string, string>();
  const idsByHost = new Map<string, string[]>();
  // The facts validate the host names, and have the last known one of a voter that gossip has not seen.
  const listed = members.map(({ name, status, tags }) => ({
    name,
    status,
    isVoter: false,
    tag: (tag: string) => tags[tag],
  }));
  for (const { name, hostName: host } of buildMemberFacts(listed, { node: '', leader: '', clusterId: undefined })) {
    if (host === undefined) continue;
    if (GENERATED_ID.test(name)) hosts.set(name, host);
    const onHost = idsByHost.get(host.toLowerCase()) ?? [];
    onHost.push(name);
    idsByHost.set(host.toLowerCase(), onHost);
  }
  const labels = new Map<string, string>();
  for (const [host, onHost] of idsByHost) {
    const isAmbiguous = onHost.length > 1 || ids.has(host) || GENERATED_ID.test(host);
    const generated = onHost.filter((id) => hosts.has(id));
    let length = ID_PREFIX_MIN;
    while (new Set(generated.map((id) => id.slice(0, length))).size < generated.length) length += 1;
    for (const id of generated) labels.set(id, `${hosts.get(id)}${isAmbiguous ? ` (${id.slice(0, length)})` : ''}`);
  }
  return labels;
}
