/** `funkctl user` and `funkctl role`: manage users, roles and their permissions. */
import type { RoleChange, UserChange } from '../../../src/client.ts';
import { MANAGEMENT_ROLES, type ManagementRight } from '../../../src/model/access.ts';
import { withNode } from '../connection.ts';
import type { GlobalOptions } from '../options.ts';
import { printable, printJson, printLine, printNotice, printTable } from '../output.ts';
import { newPassword } from '../secret-input.ts';
import { shellOperand } from '../../../src/model/text/printed-text.ts';

export interface UserFlags {
  readonly permission?: ManagementRight;
  readonly role: readonly string[];
}

const PERMISSIONS = ['admin', 'operate', 'read'] as const satisfies readonly ManagementRight[];
const RESERVED: readonly string[] = Object.values(MANAGEMENT_ROLES);

export async function listUsers(options: GlobalOptions): Promise<void> {
  const { users } = await withNode(options, (client) => client.users());
  if (options.json) return printJson({ users });
  const rows = users.map(({ name, roles, hasPassword }) => [
    printable(name),
    PERMISSIONS.find((right) => roles.includes(MANAGEMENT_ROLES[right])) ?? '-',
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
  const { users, roles } = await withNode(options, (client) => client.users());
  const own = roles.filter(({ name }) => !RESERVED.includes(name));
  if (options.json) return printJson({ roles: own });
  const rows = own.map(({ name, keys }) => {
    const holders = users.filter((user) => user.roles.includes(name)).map((user) => printable(user.name));
    return [printable(name), keys.map(printable).join(', ') || '-', holders.join(', ') || '-'];
  });
  printTable([['ROLE', 'KEYS', 'USERS'], ...rows]);
}

export async function changeRole(role: string, wanted: RoleChange, options: GlobalOptions): Promise<void> {
  await withNode(options, (client) => client.changeRole(role, wanted));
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
  await withNode(options, (client) => client.changeUser(user, wanted));
  if (options.json) printJson({ user, change: wanted.change, ...(wanted.roles && { roles: wanted.roles }) });
}

function rolesOf({ permission, role }: UserFlags): readonly string[] {
  return [...(permission === undefined ? [] : [MANAGEMENT_ROLES[permission]]), ...role];
}
