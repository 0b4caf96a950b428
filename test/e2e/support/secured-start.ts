/** Helpers for adding nodes to a cluster that a test started with `--secure`, and for calling them as root. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Credential, readCredential } from '../../../src/client.ts';
import { type Ended, HostedProgram } from '../../tools/hosted-program.ts';
import { FUNKCTL, type NodeProcess, type Scratch } from './node-process.ts';

export interface SecuredStart {
  readonly credentials: Credential;
  /** The path of a token file for `--token`. */
  readonly token: string;
}

const { FUNKCTL_ENDPOINT: _, ...INHERITED } = process.env;
const funkctl = new HostedProgram(FUNKCTL, INHERITED);

/** Returns the environment for the first node, which determines where it saves root's credential. */
export function adminEnvironment(scratch: Scratch): Readonly<Record<string, string>> {
  return { XDG_CONFIG_HOME: join(scratch.directory, 'admin') };
}

export async function funkctlAsAdmin(scratch: Scratch, node: NodeProcess, ...words: readonly string[]): Promise<Ended> {
  return funkctl.run(
    ['--endpoint', await node.endpoint('ep.clusterfunk.management'), ...words],
    adminEnvironment(scratch),
  );
}

export async function securedStart(scratch: Scratch, first: NodeProcess): Promise<SecuredStart> {
  const line = await first.waitFor('secured', ({ event, fields }) => event === 'secured' && 'credential' in fields);
  const created = await funkctlAsAdmin(scratch, first, 'token', 'create');
  assert.equal(created.code, 0, created.err);
  const token = join(scratch.directory, 'token');
  writeFileSync(token, created.out, { mode: 0o600 });
  return { credentials: readCredential(String(line.fields['credential'])), token };
}
