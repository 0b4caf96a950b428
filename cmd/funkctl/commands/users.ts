/** The commands for users, roles, tokens and the audit log. */
import type {
  CreatedToken,
  CreateTokenOptions,
  ManagementClient,
  NodeStatus,
  RoleChange,
  UserChange,
} from '../../../src/client.ts';
import { joinOptions } from '../../../src/config/join-options.ts';
import { programCommand } from '../../../src/config/program-command.ts';
import { MANAGEMENT_ROLES, type ManagementPermission } from '../../../src/model/security/access.ts';
import { TAG_EP_HTTP, TAG_EP_MANAGEMENT, TAG_EP_SERF } from '../../../src/model/gossip/tags.ts';
import { formatDuration, formatExactDuration } from '../../../src/model/text/durations.ts';
import { shellOperand, shellWord } from '../../../src/model/text/printed-text.ts';
import { withVoter } from '../any-node.ts';
import { DEFAULT_CLUSTER_NAME, withNode } from '../connection.ts';
import { EXIT_USAGE, ExitError } from '../exit-codes.ts';
import type { GlobalOptions } from '../options.ts';
import { printable, printJson, printLine, printNotice, printTable } from '../output.ts';
import { newPassword } from '../secret-input.ts';

// `funkctl user` and `funkctl role`: manage users, roles and their permissions.

export interface UserFlags {
  readonly permission?: ManagementPermission;
  readonly role: readonly string[];
}

const PERMISSIONS = ['admin', 'operate', 'read'] as const satisfies readonly ManagementPermission[];
const RESERVED: readonly string[] = Object.values(MANAGEMENT_ROLES);

export async function listUsers(options: GlobalOptions): Promise<void> {
  const { users } = await withVoter(options, (client) => client.users());
  if (options.json) return printJson({ users });
  const rows = users.map(({ name, roles, hasPassword }) => [
    printable(name),
    PERMISSIONS.find((permission) => roles.includes(MANAGEMENT_ROLES[permission])) ?? '-',
    roles
      .filter((role) => !RESERVED.includes(role))
      .map(printable)
      .join(', ') || '-',
    hasPassword ? 'yes' : 'no',
  ]);
  printTable([['USER', 'PERMISSION', 'ROLES', 'PASSWORD'], ...rows]);
}

export async function addUser(
  user: string,
  { password: hasPassword, ...flags }: UserFlags & { readonly password: boolean },
  options: GlobalOptions,
): Promise<void> {
  const password = hasPassword ? { password: await newPassword(user) } : {};
  await change(user, { change: 'add', roles: rolesOf(flags), ...password }, options);
  if (options.json) return;
  printLine(`User ${printable(user)} added`);
  if (!hasPassword) printNotice(`To let the user log in: funkctl token create ${shellOperand(user)}`);
}

export async function deleteUser(user: string, options: GlobalOptions): Promise<void> {
  await change(user, { change: 'delete' }, options);
  if (!options.json) printLine(`User ${printable(user)} deleted; their tokens and certificates are no longer valid`);
}

export async function changePermissions(
  user: string,
  kind: 'grant' | 'revoke',
  flags: UserFlags,
  options: GlobalOptions,
): Promise<void> {
  const roles = rolesOf(flags);
  await change(user, { change: kind, roles }, options);
  const what = roles.map(printable).join(', ');
  if (!options.json) printLine(`User ${printable(user)} ${kind === 'grant' ? 'now has' : 'no longer has'}: ${what}`);
}

export async function setPassword(
  user: string,
  { remove }: { remove: boolean },
  options: GlobalOptions,
): Promise<void> {
  const password = remove ? '' : await newPassword(user);
  await change(user, { change: 'password', password }, options);
  if (!options.json) printLine(`Password ${remove ? 'removed' : 'changed'} for user ${printable(user)}`);
}

export async function listRoles(options: GlobalOptions): Promise<void> {
  const { users, roles } = await withVoter(options, (client) => client.users());
  const own = roles.filter(({ name }) => !RESERVED.includes(name));
  if (options.json) return printJson({ roles: own });
  const rows = own.map(({ name, keys }) => {
    const holders = users.filter((user) => user.roles.includes(name)).map((user) => printable(user.name));
    return [printable(name), keys.map(printable).join(', ') || '-', holders.join(', ') || '-'];
  });
  printTable([['ROLE', 'KEYS', 'USERS'], ...rows]);
}

export async function changeRole(role: string, wanted: RoleChange, options: GlobalOptions): Promise<void> {
  await withVoter(options, (client) => client.changeRole(role, wanted));
  if (options.json) return printJson({ role, ...wanted });
  const done = {
    add: 'added',
    delete: 'deleted',
    grant: 'now grants access to these keys',
    revoke: 'no longer has this grant',
  };
  printLine(`Role ${printable(role)} ${done[wanted.change]}`);
}

async function change(user: string, wanted: UserChange, options: GlobalOptions): Promise<void> {
  await withVoter(options, (client) => client.changeUser(user, wanted));
  if (options.json) printJson({ user, change: wanted.change, ...(wanted.roles && { roles: wanted.roles }) });
}

function rolesOf({ permission, role }: UserFlags): readonly string[] {
  return [...(permission === undefined ? [] : [MANAGEMENT_ROLES[permission]]), ...role];
}

// `funkctl token`: manages the tokens that nodes use to join a secured cluster and that users use to log in.

export interface TokenFlags {
  readonly nodeRole?: string;
  readonly user?: string;
  readonly permission?: ManagementPermission;
  readonly role: readonly string[];
  readonly ttlMs?: number;
  readonly once: boolean;
}

const HOUR_MS = 3_600_000;
/** The longest duration that is shown in hours. Longer durations are shown in days. */
const HOURS_SHOWN_MAX = 72;
const VOTER_TOKEN_FLAGS: TokenFlags = { role: [], once: false };

export async function createToken(flags: TokenFlags, options: GlobalOptions): Promise<void> {
  const tokenRequest = toTokenRequest(flags);
  const issued = await withVoter(options, (client) => issueToken(client, tokenRequest));
  print(issued, options);
}

export async function listTokens(options: GlobalOptions): Promise<void> {
  const tokens = await withVoter(options, (client) => client.tokens());
  if (options.json) return printJson({ tokens });
  const rows = tokens.map(({ id, nodeRole, user, endsInMs, isForOneUse }) => [
    printable(id),
    nodeRole === '' ? `user ${printable(user)}` : `node ${printable(nodeRole)}`,
    formatDuration(endsInMs),
    isForOneUse ? 'once' : 'unlimited',
  ]);
  printTable([['ID', 'FOR', 'EXPIRES IN', 'USES'], ...rows]);
}

/** Revokes a token. It accepts the token itself as well as its ID, because the user may have only the token. */
export async function revokeToken(idOrToken: string, options: GlobalOptions): Promise<void> {
  const id = /^fnk1-[^-]+-([^-]+)-/i.exec(idOrToken)?.[1]?.toLowerCase() ?? idOrToken;
  if (id === '') throw new ExitError(EXIT_USAGE, 'specify a token or its ID; "funkctl token list" shows the IDs');
  await withVoter(options, (client) => client.revokeToken(id));
  if (options.json) return printJson({ revoked: id });
  printLine(`token ${printable(id)} revoked`);
}

export async function rotateTokens(options: GlobalOptions): Promise<void> {
  const issued = await withVoter(options, async (client) => {
    await client.revokeAllTokens();
    return await issueToken(client, toTokenRequest(VOTER_TOKEN_FLAGS));
  });
  print(issued, options);
}

interface IssuedToken {
  readonly created: CreatedToken;
  /** The node's status, or undefined if the status request failed. */
  readonly status: NodeStatus | undefined;
}

async function issueToken(client: ManagementClient, tokenRequest: CreateTokenOptions): Promise<IssuedToken> {
  const created = await client.createToken(tokenRequest);
  // The token is shown only once, so print it even if the node's address cannot be fetched.
  const response = await client.status().catch(() => undefined);
  return { created, status: response?.status };
}

function toTokenRequest({
  nodeRole,
  user,
  permission,
  role,
  ttlMs,
  once: isForOneUse,
}: TokenFlags): CreateTokenOptions {
  const times = { isForOneUse, ...(ttlMs !== undefined && { ttlMs }) };
  const roles = [...(permission === undefined ? [] : [MANAGEMENT_ROLES[permission]]), ...role];
  if (user === undefined) {
    if (roles.length > 0)
      throw new ExitError(
        EXIT_USAGE,
        '--permission and --role require a user name, as in "funkctl token create ann --permission read"',
      );
    return { ...times, nodeRole: nodeRole ?? 'voter' };
  }
  if (nodeRole !== undefined)
    throw new ExitError(
      EXIT_USAGE,
      'a token is either for nodes or for a user: specify --node-role or a user name, not both',
    );
  return { ...times, user, roles };
}

/** Prints only the token to stdout, so that scripts can capture it. */
function print({ created, status }: IssuedToken, options: GlobalOptions): void {
  if (options.json) return printJson(created);
  printLine(created.token);
  const uses = created.isForOneUse ? ' and can be used once' : '';
  const login = options.files === undefined ? loginCommand(status) : 'send it as "Authorization: Bearer TOKEN"';
  const { clusterName = DEFAULT_CLUSTER_NAME, endpoints } = status ?? {};
  const join = joinOptions(endpoints?.[TAG_EP_SERF], created.token, clusterName);
  const use = created.user === '' ? `${programCommand('funknode')} ${join.text}` : login;
  printNotice(`The token is valid for ${formatValidity(created.endsInMs)}${uses}. To use it: ${printable(use)}`);
  const http = endpoints?.[TAG_EP_HTTP];
  if (created.user !== '' && !created.isForOneUse && http !== undefined)
    printNotice(`To open the console, browse to https://${printable(http)} and enter the token as the password.`);
  if (created.user === '' && join.onlyHere !== undefined) printNotice(`${join.onlyHere}`);
}

function formatValidity(ms: number): string {
  const hours = ms / HOUR_MS;
  return Number.isInteger(hours) && hours <= HOURS_SHOWN_MAX ? formatExactDuration(ms) : formatDuration(ms);
}

function loginCommand(status: NodeStatus | undefined): string {
  return `${programCommand('funkctl')} --endpoint ${shellWord(status?.endpoints[TAG_EP_MANAGEMENT] ?? 'HOST')} login`;
}

/** `funkctl audit`: lists the most recent requests that a node has allowed or denied. */
export async function showAudit(limit: number | undefined, options: GlobalOptions): Promise<void> {
  const entries = await withNode(options, (client) => client.audit(limit));
  if (options.json) return printJson({ entries });
  const rows = entries.map(({ ageMs, address, user, nodeId, method, outcome, logIndex }) => [
    `${formatDuration(ageMs)} ago`,
    printable(nodeId === '' ? user || '-' : `node ${nodeId}`),
    printable(address),
    printable(method),
    printable(outcome),
    logIndex === 0 ? '-' : String(logIndex),
  ]);
  printTable([['WHEN', 'WHO', 'FROM', 'METHOD', 'OUTCOME', 'LOG INDEX'], ...rows]);
}
