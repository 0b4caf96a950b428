/** `funkctl whoami`: shows the caller's identity, credential and permissions, and when the credential expires. */
import { credentialExpiry } from '../../../src/client/login.ts';
import { withNode } from '../connection.ts';
import { formatDuration } from '../../../src/model/text/durations.ts';
import type { GlobalOptions } from '../options.ts';
import { printable, printJson, printLine, printPairs } from '../output.ts';

export async function showCaller(options: GlobalOptions): Promise<void> {
  const [answer, credentials] = await withNode(options, async (client) => [await client.whoAmI(), client.credentials]);
  if (options.json) return printJson(answer);
  const { isEnforced, user, nodeId, shown, rights, roles, keys } = answer;
  const certificate = shown === 'certificate' ? credentials?.certificate : undefined;
  // The cluster reports the expiry time only for tokens.
  const endsInMs = certificate === undefined ? answer.endsInMs : credentialExpiry({ certificate }).endsAt - Date.now();
  if (!isEnforced) return printLine('This cluster is not secured: anyone who can reach its ports has full access.');
  const ends = endsInMs === 0 ? '' : `, which expires in ${formatDuration(endsInMs)}`;
  printPairs([
    nodeId === '' ? ['User', user === '' ? 'none' : printable(user)] : ['Node', printable(nodeId)],
    ['Credential', shown === 'none' ? 'none' : `a ${printable(shown)}${ends}`],
    ['Permissions', listed(rights)],
    ['Roles', listed(roles)],
    ['Keys', rights.includes('admin') ? 'all' : listed(keys)],
  ]);
}

function listed(texts: readonly string[]): string {
  return texts.length === 0 ? 'none' : texts.map(printable).join(', ');
}
