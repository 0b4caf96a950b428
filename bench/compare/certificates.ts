/** The CA of all secured clusters, and the files that other programs need to take part. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ClusterCredentials } from '../../src/client.ts';
import { TestAuthority } from '../../test/io/tls/test-authority.ts';
import { scratch } from '../lib/program.ts';

function save(name: string, text: string): string {
  const path = join(scratch, name);
  writeFileSync(path, text, { mode: 0o600 });
  return path;
}

export const CA: TestAuthority = new TestAuthority();
export const ROOT_USER: ClusterCredentials = CA.user('root').material;
const proxy = CA.node('proxy').material;

export const CA_FILE: string = save('ca.pem', CA.authority.certificate);
export const ROOT_USER_FILE: string = save('root.pem', `${ROOT_USER.certificate}\n${ROOT_USER.key}`);
export const PROXY_FILE: string = save('proxy.pem', `${proxy.certificate}\n${proxy.key}`);
