/** Declares the commands that `funkctl --help` lists under "Security", in that order. */
import { Argument, type Command, Option } from 'commander';
import type { ManagementPermission } from '../../src/model/security/access.ts';
import type { UserFlags } from './commands/users.ts';
import { parseCount, parseTimeout } from './options.ts';
import { collectValues, globals, verb, withPermission } from './verbs.ts';

/** In each of the two rounds, a node can miss a gossip message, and then waits for the next full state sync. */
const SECURE_TIMEOUT_MS = 120_000;

interface TokenVerbFlags {
  readonly nodeRole?: string;
  readonly permission?: ManagementPermission;
  readonly role: readonly string[];
  readonly for?: number;
  readonly once: boolean;
}

export function addSecurityVerbs(funkctl: Command): void {
  verb(
    funkctl,
    'login',
    'log in to a secured cluster by exchanging a token for a credential, which later commands use automatically',
  )
    .summary('exchange a token for a credential')
    .addOption(
      new Option('--token <token>', 'the token, a file that contains it, or - for stdin; prompted for if omitted').env(
        'FUNKCTL_TOKEN',
      ),
    )
    .action(async ({ token }: { token?: string }, command) => {
      const { login } = await import('./commands/credentials.ts');
      await login(token, globals(command));
    });
  verb(funkctl, 'logout', 'delete your credential from this machine').action(async (_options, command) => {
    const { logout } = await import('./commands/credentials.ts');
    logout(globals(command));
  });
  verb(funkctl, 'whoami', 'show your identity, your permissions and when your credential expires')
    .summary('show your identity and permissions')
    .action(async (_options, command) => {
      const { showCaller } = await import('./commands/credentials.ts');
      await showCaller(globals(command));
    });
  addTokenVerbs(funkctl);
  addUserVerbs(funkctl);
  addRoleVerbs(funkctl);
  const certificate = verb(
    funkctl,
    'certificate',
    'export your certificate to a directory for other programs, as ca.crt, tls.crt and tls.key',
  )
    .summary('export your certificate, or rotate the CA')
    .argument('<directory>')
    .action(async (directory: string, _options, command) => {
      const { writeCertificate } = await import('./commands/credentials.ts');
      await writeCertificate(directory, globals(command));
    });
  verb(certificate, 'rotate-ca', "replace the cluster's CA without downtime")
    .option(
      '--drop-old',
      'stop trusting the old CA; users who have not renewed their credential must log in again',
      false,
    )
    .action(async ({ dropOld }: { dropOld: boolean }, command) => {
      const { rotateCa } = await import('./commands/credentials.ts');
      await rotateCa(dropOld, globals(command));
    });
  verb(
    funkctl,
    'secure',
    'finish securing a running cluster: once every node has a certificate, reject all callers without a credential',
  )
    .summary('finish securing a running cluster')
    .action(async (_options, command) => {
      const { finishSecuring } = await import('./commands/credentials.ts');
      await finishSecuring(globals(command, SECURE_TIMEOUT_MS));
    });
  verb(funkctl, 'audit', 'list the most recent requests that a node allowed or denied, and who made them')
    .summary('list recently allowed and denied requests')
    .option(
      '--limit <n>',
      'list only this many of the newest requests (default: the 1000 that a node retains)',
      parseCount,
    )
    .action(async ({ limit }: { limit?: number }, command) => {
      const { showAudit } = await import('./commands/users.ts');
      await showAudit(limit, globals(command));
    });
}

function addTokenVerbs(funkctl: Command): void {
  const token = verb(funkctl, 'token', 'manage join tokens for nodes and login tokens for users').summary(
    'manage join and login tokens',
  );
  const create = verb(token, 'create', 'create a join token for nodes, or a login token for a person or program');
  withPermission(create, "the user's management permission: read, operate (drain, step down, ...) or admin")
    .argument('[user]', 'user to log in as, created if necessary; omit it for a node token')
    .addOption(
      new Option('--node-role <role>', 'for a node token: the highest role that it allows; voter if omitted').choices([
        'voter',
        'non-voter',
        'non-member',
      ]),
    )
    .option(
      '--role <name>',
      'role that grants the user access to keys (see "funkctl role add"); repeatable',
      collectValues,
      [],
    )
    .addOption(new Option('--for <duration>', 'how long the token is valid (default: 24h)').argParser(parseTimeout))
    .option('--once', 'allow the token to be used only once', false)
    .action(async (user: string | undefined, { for: ttlMs, ...flags }: TokenVerbFlags, command) => {
      const { createToken } = await import('./commands/users.ts');
      const given = { ...flags, ...(user !== undefined && { user }), ...(ttlMs !== undefined && { ttlMs }) };
      await createToken(given, globals(command));
    });
  verb(token, 'list', 'list the valid tokens, without their secrets').action(async (_options, command) => {
    const { listTokens } = await import('./commands/users.ts');
    await listTokens(globals(command));
  });
  verb(token, 'revoke', 'revoke a token; certificates already obtained with it remain valid')
    .argument('<id>', 'ID from "funkctl token list", or the token itself')
    .action(async (id: string, _options, command) => {
      const { revokeToken } = await import('./commands/users.ts');
      await revokeToken(id, globals(command));
    });
  verb(token, 'rotate', 'revoke all tokens and create a new node token').action(async (_options, command) => {
    const { rotateTokens } = await import('./commands/users.ts');
    await rotateTokens(globals(command));
  });
}

function addUserVerbs(funkctl: Command): void {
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
      const { changePermissions } = await import('./commands/users.ts');
      await changePermissions(name, kind, flags, globals(command));
    });
  verb(user, 'password', "set a user's password from a prompt or stdin; logins with the old password become invalid")
    .argument('<user>')
    .option('--remove', 'remove the password', false)
    .action(async (name: string, flags: { remove: boolean }, command) => {
      const { setPassword } = await import('./commands/users.ts');
      await setPassword(name, flags, globals(command));
    });
}

function withGrantOptions(command: Command): Command {
  return withPermission(command, 'management permission: read, operate (drain, step down, ...) or admin')
    .argument('<user>')
    .option('--role <name>', 'role that grants access to keys (see "funkctl role add"); repeatable', collectValues, []);
}

function addRoleVerbs(funkctl: Command): void {
  const role = verb(funkctl, 'role', 'manage roles, which grant read and write access to keys').summary(
    'manage roles, which grant access to keys',
  );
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
