/** `funkctl token`: manages the tokens that nodes use to join a secured cluster and that users use to log in. */
import type { CreatedToken, ManagementClient, NodeStatus, CreateTokenOptions } from '../../../src/client.ts';
import { joinOptions } from '../../../src/config/join-options.ts';
import { programCommand } from '../../../src/config/program-command.ts';
import { MANAGEMENT_ROLES, type ManagementRight } from '../../../src/model/access.ts';
import { TAG_EP_HTTP, TAG_EP_MANAGEMENT, TAG_EP_SERF } from '../../../src/model/tags.ts';
import { DEFAULT_CLUSTER_NAME, withNode } from '../connection.ts';
import { formatDuration, formatExactDuration } from '../../../src/model/text/durations.ts';
import { EXIT_USAGE, ExitError } from '../exit-codes.ts';
import type { GlobalOptions } from '../options.ts';
import { printable, printJson, printLine, printNotice, printTable } from '../output.ts';
import { shellWord } from '../../../src/model/text/printed-text.ts';

export interface TokenFlags {
  readonly nodeRole?: string;
  readonly user?: string;
  readonly permission?: ManagementRight;
  readonly role: readonly string[];
  readonly lastsMs?: number;
  readonly once: boolean;
}

const HOUR_MS = 3_600_000;
/** The longest duration that is shown in hours. Longer durations are shown in days. */
const HOURS_SHOWN_MAX = 72;
const VOTER_TOKEN_FLAGS: TokenFlags = { role: [], once: false };

export async function createToken(flags: TokenFlags, options: GlobalOptions): Promise<void> {
  const tokenRequest = toTokenRequest(flags);
  const issued = await withNode(options, (client) => issueToken(client, tokenRequest));
  print(issued, options);
}

export async function listTokens(options: GlobalOptions): Promise<void> {
  const tokens = await withNode(options, (client) => client.tokens());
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
  await withNode(options, (client) => client.revokeToken(id));
  if (options.json) return printJson({ revoked: id });
  printLine(`token ${printable(id)} revoked`);
}

export async function rotateTokens(options: GlobalOptions): Promise<void> {
  const issued = await withNode(options, async (client) => {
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
  const answer = await client.status().catch(() => undefined);
  return { created, status: answer?.status };
}

function toTokenRequest({
  nodeRole,
  user,
  permission,
  role,
  lastsMs,
  once: isForOneUse,
}: TokenFlags): CreateTokenOptions {
  const times = { isForOneUse, ...(lastsMs !== undefined && { ttlMs: lastsMs }) };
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
