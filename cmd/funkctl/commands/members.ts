/** The commands that list the members of a cluster and their endpoints. */
import { CallRefusedError, type ClusterEndpoint, type ClusterMember } from '../../../src/client.ts';
import { TAG_ROLE } from '../../../src/model/gossip/tags.ts';
import { stateWord } from '../../../src/model/node/member-list.ts';
import { formatDuration } from '../../../src/model/text/durations.ts';
import { warnIfStale, warningIfStale } from '../any-node.ts';
import { withNode, withNodeOrOnlyCluster } from '../connection.ts';
import { despiteElections } from '../elections.ts';
import { nodeResolver, readNames, withHostColumn } from '../host-names.ts';
import { NodeNames } from '../../../src/model/text/node-names.ts';
import { EXIT_REFUSED, EXIT_USAGE, ExitError } from '../exit-codes.ts';
import { type GlobalOptions, tagFilter } from '../options.ts';
import { type Cell, printable, printJson, printLine, printNotice, printTable } from '../output.ts';

export interface MembersOptions extends GlobalOptions {
  /** Whether to also show gossip addresses and tags. */
  readonly tags?: boolean;
  readonly name?: string;
  readonly status?: string;
  /** Filters of the form `tag=regex`. */
  readonly tag: readonly string[];
}

const STATES: readonly string[] = ['alive', 'leaving', 'left', 'failed'];

/** `funkctl members`: lists all members with their role, age, state and last heartbeat. */
export async function showMembers(options: MembersOptions): Promise<void> {
  const { name = '', status = '', tag } = options;
  if (/^[a-z]+$/i.test(status) && !STATES.includes(status))
    throw new ExitError(EXIT_USAGE, `--status ${status}: expected one of ${STATES.join(', ')}`);
  const filter = { name, status, tags: Object.fromEntries(tag.map(tagFilter)) };
  const response = await withNodeOrOnlyCluster(options, (client) => client.members(filter));
  warnIfStale(response);
  if (options.json) return printJson(response);
  const more = options.tags === true;
  const { members } = response;
  const rows = [
    ['NAME', 'ROLE', 'AGE', 'STATE', 'API-ADDR', 'HEARTBEAT', ...(more ? ['ADDRESS', 'TAGS'] : [])],
    ...members.map((member) => [...formatRow(member), ...(more ? addressAndTags(member) : [])]),
  ];
  const ids = members.map((member) => member.name);
  // The tags include the host name.
  printTable(more ? rows : withHostColumn(rows, 'HOST', ids, NodeNames.fromTags(members)));
  printSpares(members);
}

/**
 * Lists the spares, which are nodes that have the `voter` role but do not vote because the number of voters is kept
 * odd. In a two-node cluster, for example, only one node votes.
 */
function printSpares(members: readonly ClusterMember[]): void {
  const spare = members.filter(
    ({ role, tags, serfState, isRemoved }) =>
      role === 'NonVoter' && tags[TAG_ROLE] === 'voter' && serfState === 'alive' && !isRemoved,
  );
  // If there are no voters yet, there is no cluster for the spares to wait for.
  if (spare.length === 0 || !members.some(({ role }) => role === 'Leader' || role === 'Follower')) return;
  const names = NodeNames.fromTags(members).besideIds(spare.map(({ name }) => printable(name)).join(', '));
  printNotice(`Waiting to become voters: ${names}. ${whenSparesVote(members)}`);
}

function whenSparesVote(nodes: readonly Pick<ClusterMember, 'raftState' | 'serfState'>[]): string {
  return nodes.some(({ raftState, serfState }) => raftState === 'Voter' && serfState !== 'alive')
    ? 'A voter is down, and the leader normally replaces it unless it returns.'
    : 'The number of voters is kept odd, so another node must join or a voter must leave first.';
}

function formatRow(member: ClusterMember): Cell[] {
  return [
    printable(member.name),
    member.role,
    // The age is not available for Raft members that are unknown to gossip.
    member.serfState === '' ? '-' : formatDuration(member.ageMs),
    stateCell(stateWord({ status: memberState(member), isRemoved: member.isRemoved })),
    member.managementAddress === '' ? '-' : printable(member.managementAddress),
    member.heardMsAgo < 0 ? '-' : formatDuration(member.heardMsAgo),
  ];
}

function stateCell(state: string): Cell {
  return state === 'alive'
    ? state
    : { text: state, color: state === 'failed' || state === 'unknown' ? 'red' : 'yellow' };
}

function addressAndTags(member: ClusterMember): string[] {
  const tags = Object.entries(member.tags).sort(([a], [b]) => (a < b ? -1 : 1));
  const shown = tags.map(([name, value]) => printable(`${name}=${value}`));
  return [printable(member.address), [...shown, ...(member.tagsIncomplete ? ['...'] : [])].join(',')];
}

/** `funkctl nodes`: lists the nodes as the leader sees them, in clusterfunk's format. */
export async function showNodes(options: GlobalOptions): Promise<void> {
  const [response, { status }, names] = await withNode(options, async (client) => {
    const listed = await despiteElections(client, { ...options, isIdempotent: true }, () => client.nodes());
    return [listed, ...(await Promise.all([client.status(), readNames(client)]))] as const;
  }).catch((error: unknown) => {
    if (!(error instanceof CallRefusedError) || error.reason !== 'NO_LEADER') throw error;
    const advice = 'run `funkctl status` to see why; `funkctl members` works without a leader';
    throw new ExitError(EXIT_REFUSED, `${error.message}; ${advice}`, { cause: error });
  });
  const { nodeId, leaderId } = response;
  const nodes = response.nodes.map((node) => ({ ...node, isDrained: status.drainedNodes.includes(node.nodeId) }));
  if (options.json) return printJson({ nodeId, leaderId, nodes });
  const rows = [
    [' ', 'Node ID', 'Raft', 'Serf'],
    ...nodes.map((node) => [node.leader ? '*' : ' ', printable(node.nodeId), node.raftState, memberState(node)]),
  ];
  printTable(
    withHostColumn(
      rows,
      'Host',
      nodes.map((node) => node.nodeId),
      names,
    ),
  );
  printLine('');
  // `Staging` is a clusterfunk term that users may not know, so explain it.
  if (nodes.some(({ raftState }) => raftState === 'Staging'))
    printNotice(`Staging: waiting to become a voter. ${whenSparesVote(nodes)}`);
  printLine(`Reporting node: ${printable(nodeId)}   Leader node: ${printable(leaderId)}`);
}

const MEMBER_NAMES: readonly string[] = ['member', 'members', 'mem', 'm'];

/** `funkctl get member`: lists the members in the format that Easegress uses. */
export async function getResource(kind: string, name: string | undefined, options: GlobalOptions): Promise<void> {
  if (!MEMBER_NAMES.includes(kind))
    throw new ExitError(
      EXIT_USAGE,
      `get ${printable(kind)}: only "get member" is supported; to read a key, use "funkctl kv get KEY"`,
    );
  const response = await withNode(options, (client) => client.members());
  warnIfStale(response);
  // Skip members that only take part in gossip, such as seeds, services and Serf agents.
  const id = name === undefined ? undefined : nodeResolver(response.members)(name);
  const nodes = response.members.filter((member) => isNode(member) && (id ?? member.name) === member.name);
  if (name !== undefined && nodes.length === 0)
    throw new ExitError(
      EXIT_REFUSED,
      `member ${printable(name)} not found; run "funkctl get member" to list all members`,
    );
  if (options.json) return printJson({ ...response, members: nodes });
  printTable([['NAME', 'ROLE', 'AGE', 'STATE', 'API-ADDR', 'HEARTBEAT'], ...nodes.map(formatEasegressRow)]);
}

function isNode({ role, tags }: ClusterMember): boolean {
  const kind = tags[TAG_ROLE];
  return role !== 'NonMember' && (kind === 'voter' || kind === 'non-voter' || role === 'Leader' || role === 'Follower');
}

function formatEasegressRow(member: ClusterMember): Cell[] {
  const isPrimary = member.tags[TAG_ROLE] === 'voter' || member.role === 'Leader' || member.role === 'Follower';
  return [
    printable(member.name),
    isPrimary ? 'primary' : 'secondary',
    member.serfState === '' ? 'unknown' : formatDuration(member.ageMs, 'short'),
    formatState(member),
    member.managementAddress === '' ? '-' : printable(member.managementAddress),
    member.heardMsAgo < 0 ? 'unknown' : `${formatDuration(member.heardMsAgo, 'short')} ago`,
  ];
}

/** Formats the STATE column. In this column, `Standby` means that the node is not a voter. */
function formatState({ role, serfState }: ClusterMember): Cell {
  if (serfState === '') return { text: 'unknown', color: 'red' };
  if (serfState === 'failed' || serfState === 'left') return { text: serfState, color: 'red' };
  if (role === 'Unknown') return 'unknown';
  return role === 'Leader' || role === 'Follower' ? role : 'Standby';
}

export interface EndpointsOptions extends GlobalOptions {
  /** A substring of the endpoint name. */
  readonly filter: string;
  /** Restricts the list to nodes with this service name. */
  readonly service?: string;
  readonly showInactive: boolean;
  readonly format: string;
}

/** `funkctl endpoints`: lists the endpoints that nodes publish, in one of four formats. */
export async function showEndpoints(options: EndpointsOptions): Promise<void> {
  const { filter, service, showInactive } = options;
  const [response, names] = await withNode(
    options,
    warningIfStale((client) =>
      Promise.all([client.endpoints({ filter, includeInactive: showInactive }), readNames(client)]),
    ),
  );
  const rows = response.endpoints
    .filter((endpoint) => service === undefined || endpoint.service === service)
    // Aliases are listed only when a filter is given.
    .filter((endpoint) => filter !== '' || endpoint.aliasOf === '');
  if (options.json || options.format === 'json') return printJson(Object.fromEntries(byNode(rows)));
  if (options.format === 'plain') return printPlain(rows, names);
  if (options.format === 'namevalue') return printNameValue(rows);
  printTree(rows, names);
}

interface NodeEndpoints {
  readonly nodeId: string;
  readonly service: string;
  readonly endpoints: { readonly name: string; readonly listenAddress: string; readonly health: string }[];
}

function byNode(rows: readonly ClusterEndpoint[]): ReadonlyMap<string, NodeEndpoints> {
  const nodes = new Map<string, NodeEndpoints>();
  for (const { nodeId, service, name, address, health } of rows) {
    const node = nodes.getOrInsert(nodeId, { nodeId, service, endpoints: [] });
    node.endpoints.push({ name, listenAddress: address, health });
  }
  return nodes;
}

function printTree(rows: readonly ClusterEndpoint[], names: NodeNames): void {
  for (const node of byNode(rows).values()) {
    printLine('-'.repeat(48));
    const host = names.hostOf(node.nodeId);
    printLine(
      printable(`Node: ${node.nodeId}, Service: ${node.service}${host === undefined ? '' : `, Host: ${host}`}`),
    );
    node.endpoints.forEach((endpoint, at) => {
      const branch = at === node.endpoints.length - 1 ? '\\-' : '|-';
      const note = endpoint.health === 'healthy' || endpoint.health === '' ? '' : ` (${endpoint.health})`;
      printLine(`  ${branch} ${printable(`${endpoint.name} -> ${endpoint.listenAddress}${note}`)}`);
    });
  }
}

function printPlain(rows: readonly ClusterEndpoint[], names: NodeNames): void {
  const table = [
    ['Node', 'Service', 'Name', 'Endpoint', 'Health'],
    ...rows.map(({ nodeId, service, name, address, health }) =>
      [nodeId, service, name, address, health || '-'].map(printable),
    ),
  ];
  printTable(
    withHostColumn(
      table,
      'Host',
      rows.map(({ nodeId }) => nodeId),
      names,
    ),
  );
}

function printNameValue(rows: readonly ClusterEndpoint[]): void {
  for (const { nodeId, service, name, address } of rows)
    printLine(printable(`${nodeId}.${service}.${name}=${address}`));
}

/**
 * Formats the state of a member for tables and for `funkctl watch`. Formats a drained member as `alive,drained`, which
 * fits in one column and still matches a search for `alive`.
 */
export function memberState({ serfState, isDrained }: Pick<ClusterMember, 'serfState' | 'isDrained'>): string {
  return isDrained ? `${serfState},drained` : serfState;
}
