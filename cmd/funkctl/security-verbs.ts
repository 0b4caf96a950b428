/** Declares the commands for credentials, tokens and permissions. */
import { type Command, Option } from 'commander';
import type { ManagementRight } from '../../src/model/access.ts';
import { parseCount, parseTimeout } from './options.ts';
import { addUserVerbs } from './user-verbs.ts';
import { collectValues, globals, verb, withPermission } from './verbs.ts';

interface TokenVerbFlags {
  readonly nodeRole?: string;
  readonly permission?: ManagementRight;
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
  verb(funkctl, 'whoami', 'show your identity, your permissions and when your credential expires').action(
    async (_options, command) => {
      const { showCaller } = await import('./commands/credentials.ts');
      await showCaller(globals(command));
    },
  );
  verb(funkctl, 'audit', 'list the most recent requests that a node allowed or denied, and who made them')
    .option('--limit <n>', 'number of requests to list (default: 100)', parseCount)
    .action(async ({ limit }: { limit?: number }, command) => {
      const { showAudit } = await import('./commands/users.ts');
      await showAudit(limit, globals(command));
    });
  const certificate = verb(
    funkctl,
    'certificate',
    'export your certificate to a directory for other programs, as ca.crt, tls.crt and tls.key',
  )
    .argument('<directory>')
    .action(async (folder: string, _options, command) => {
      const { writeCertificate } = await import('./commands/credentials.ts');
      await writeCertificate(folder, globals(command));
    });
  // `rotate-authority` is kept for compatibility with 0.2.0.
  for (const name of ['rotate-ca', 'rotate-authority'])
    verb(certificate, name, "replace the cluster's CA without downtime", { hidden: name !== 'rotate-ca' })
      .option(
        '--drop-old',
        'stop trusting the old CA; users who have not renewed their credential must log in again',
        false,
      )
      .action(async ({ dropOld }: { dropOld: boolean }, command) => {
        const { rotateAuthority } = await import('./commands/credentials.ts');
        await rotateAuthority(dropOld, globals(command));
      });
  verb(
    funkctl,
    'secure',
    'finish securing a running cluster: once every node has a certificate, reject all callers without a credential',
  ).action(async (_options, command) => {
    const { finishSecuring } = await import('./commands/credentials.ts');
    await finishSecuring(globals(command));
  });
  addTokenVerbs(funkctl);
  addUserVerbs(funkctl);
}

function addTokenVerbs(funkctl: Command): void {
  const token = verb(funkctl, 'token', 'manage join tokens for nodes and login tokens for users');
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
    .action(async (user: string | undefined, { for: lastsMs, ...flags }: TokenVerbFlags, command) => {
      const { createToken } = await import('./commands/users.ts');
      const given = { ...flags, ...(user !== undefined && { user }), ...(lastsMs !== undefined && { lastsMs }) };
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
