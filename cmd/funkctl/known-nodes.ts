/**
 * Stores the addresses of a cluster's nodes with the credential for that cluster, because any single node may be down
 * or removed by the time the credential is used again.
 */
import { statSync } from 'node:fs';
import type { ManagementClient } from '../../src/client.ts';
import { type StoredCredential, writeCredential } from '../../src/io/tls/credential-file.ts';

/** Once this many addresses are known, they are refreshed only once a day. */
const ENOUGH_ENDPOINTS = 3;
const STORED_ENDPOINTS_MAX = 8;
const DAY_MS = 24 * 3_600_000;
const LOOKUP_TIMEOUT_MS = 1_000;

/**
 * Updates the stored addresses. It never rejects. If the user is not allowed to list the members, the existing
 * addresses are kept.
 */
export async function rememberNodes(client: ManagementClient): Promise<void> {
  const credential = client.credentials;
  if (credential === undefined || !isStored(credential)) return;
  const { path, endpoints } = credential;
  try {
    if (endpoints.length >= ENOUGH_ENDPOINTS && Date.now() - statSync(path).mtimeMs < DAY_MS) return;
    const { members } = await client.members({ status: 'alive' }, { timeoutMs: LOOKUP_TIMEOUT_MS });
    const found = members.map(({ managementAddress }) => managementAddress).filter((address) => address !== '');
    // Keep known addresses at the front of the list, so that the one that the user specified is tried first.
    const all = [...new Set([...endpoints.filter((one) => found.includes(one)), ...found])].slice(
      0,
      STORED_ENDPOINTS_MAX,
    );
    if (all.length > 0 && all.join() !== endpoints.join()) writeCredential({ ...credential, endpoints: all }, path);
  } catch {
    // The next command tries again.
  }
}

function isStored(credential: object): credential is StoredCredential {
  return 'path' in credential && 'endpoints' in credential;
}
