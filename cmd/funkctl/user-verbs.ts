/** Declares the commands for users and roles. */
import { Argument, type Command } from 'commander';
import type { UserFlags } from './commands/users.ts';
import { collectValues, globals, verb, withPermission } from './verbs.ts';

export function addUserVerbs(funkctl: Command): void {
  const user = verb(funkctl, 'user', 'manage users and their permissions');
  verb(user, 'list', 'list users and their permissions').action(async (_options, command) => {
    const { listUsers } = await import('./commands/users.ts');
    await listUsers(globals(command));
  });
  withGrantOptions(verb(user, 'add', 'add a user; use "funkctl token create" to let the user log in'))
    .option('--password', 'prompt for a password, or read it from stdin; for etcd clients', false)
    .action(async (name: string, flags: UserFlags & { password: boolean }, command) => {
      const { addUser } = await import('./commands/users.ts');
      await addUser(name, flags, globals(command));
    });
  verb(
    user,
    'delete',
    'delete a user, which immediately invalidates their tokens and certificates and closes their streams',
  )
    .argument('<user>')
    .action(async (name: string, _options, command) => {
      const { deleteUser } = await import('./commands/users.ts');
      await deleteUser(name, globals(command));
    });
  for (const [kind, text] of [
    ['grant', 'grant a permission or role to a user'],
    ['revoke', 'revoke a permission or role from a user, with immediate effect'],
  ] as const)
    withGrantOptions(verb(user, kind, text)).action(async (name: string, flags: UserFlags, command) => {
      const { changePermissions: changeRights } = await import('./commands/users.ts');
      await changeRights(name, kind, flags, globals(command));
    });
  verb(user, 'password', "set a user's password from a prompt or stdin; logins with the old password become invalid")
    .argument('<user>')
    .option('--remove', 'remove the password', false)
    .action(async (name: string, flags: { remove: boolean }, command) => {
      const { setPassword } = await import('./commands/users.ts');
      await setPassword(name, flags, globals(command));
    });
  addRoleVerbs(funkctl);
}

function withGrantOptions(command: Command): Command {
  return withPermission(command, 'management permission: read, operate (drain, step down, ...) or admin')
    .argument('<user>')
    .option('--role <name>', 'role that grants access to keys (see "funkctl role add"); repeatable', collectValues, []);
}

function addRoleVerbs(funkctl: Command): void {
  const role = verb(funkctl, 'role', 'manage roles, which grant read and write access to keys');
  verb(role, 'list', 'list roles with their keys and users').action(async (_options, command) => {
    const { listRoles } = await import('./commands/users.ts');
    await listRoles(globals(command));
  });
  for (const [change, text] of [
    ['add', 'add a role, initially without access to any key'],
    ['delete', 'delete a role and revoke it from its users'],
  ] as const)
    verb(role, change, text)
      .argument('<role>')
      .action(async (name: string, _options, command) => {
        const { changeRole } = await import('./commands/users.ts');
        await changeRole(name, { change }, globals(command));
      });
  verb(role, 'grant', 'grant a role access to a key or prefix')
    .argument('<role>')
    .addArgument(new Argument('<access>', 'type of access').choices(['read', 'write', 'readwrite']))
    .argument('<key>')
    .option('--prefix', 'treat the key as a prefix; "" matches all keys', false)
    .action(async (name: string, what: string, key: string, { prefix: isPrefix }: { prefix: boolean }, command) => {
      const { changeRole } = await import('./commands/users.ts');
      const allows = what === 'read' || what === 'write' ? what : 'readWrite';
      await changeRole(name, { change: 'grant', allows, key, isPrefix }, globals(command));
    });
  verb(role, 'revoke', "revoke a role's access to a key or prefix, specified as it was granted")
    .argument('<role>')
    .argument('<key>')
    .option('--prefix', 'treat the key as a prefix', false)
    .action(async (name: string, key: string, { prefix: isPrefix }: { prefix: boolean }, command) => {
      const { changeRole } = await import('./commands/users.ts');
      await changeRole(name, { change: 'revoke', key, isPrefix }, globals(command));
    });
}
