/** Admin-only lists of users and their permissions, and of voter certificates and their expiry times. */
import type { ComponentChildren, JSX } from 'preact';
import { MANAGEMENT_ROLES, type ManagementPermission } from '../../../model/security/access.ts';
import { formatDuration } from '../../../model/text/durations.ts';
import { errorMessage } from '../../../model/text/error-text.ts';
import { type ClusterState, voterNames } from '../view/cluster-state.ts';
import { countText, formatExpiry } from '../view/times.ts';
import { type PolledResult, usePolled } from './use-polled.ts';
import { callNode, NoResponseError } from './calls.ts';
import { useElapsedSince, useNodeLabels } from './hooks.ts';
import { LoadState } from './load-state.tsx';
import { PlainTable } from './plain-table.tsx';

/** Every admin request is recorded in the audit log, so these lists are fetched once and then only on demand. */
export const FETCH_ONCE = { everyMs: 0 } as const;

const PERMISSIONS: readonly ManagementPermission[] = ['admin', 'operate', 'read'];
const RESERVED: readonly string[] = Object.values(MANAGEMENT_ROLES);

interface ReloadableListProps {
  readonly title: string;
  readonly polled: PolledResult<readonly unknown[]>;
  readonly heads: readonly string[];
  /** The table rows. */
  readonly children: ComponentChildren;
}

export function ReloadableList({ title, polled, heads, children }: ReloadableListProps): JSX.Element {
  const { response, at, again } = polled;
  const age = useElapsedSince(at);
  return (
    <>
      <div class="head below">
        <h2>{title}</h2>
        <p class="quiet">
          {response !== undefined && `${countText(response.length)} total, loaded ${formatDuration(age, 'short')} ago `}
          <button type="button" class="action small" aria-label={`Refresh: ${title}`} onClick={again}>
            Refresh
          </button>
        </p>
      </div>
      <LoadState polled={polled} />
      {response !== undefined && response.length > 0 && <PlainTable heads={heads}>{children}</PlainTable>}
    </>
  );
}

interface User {
  readonly name: string;
  readonly roles: readonly string[];
  readonly hasPassword: boolean;
}

interface Role {
  readonly name: string;
  readonly keys: readonly string[];
}

interface Users {
  readonly users: readonly User[];
  readonly roles: readonly Role[];
}

function highestPermission({ roles }: User): ManagementPermission | undefined {
  return PERMISSIONS.find((permission) => roles.includes(MANAGEMENT_ROLES[permission]));
}

export function UserList(): JSX.Element {
  const polled = usePolled((signal) => callNode<Users>('funk.v1.Security/ListUsers', {}, { signal }), FETCH_ONCE);
  const { users = [], roles = [] } = polled.response ?? {};
  const keysOf = new Map(roles.map(({ name, keys }) => [name, keys]));
  return (
    <ReloadableList
      title="Users"
      polled={{ ...polled, response: polled.response?.users }}
      heads={['Name', 'Permission', 'Key access', 'Password']}
    >
      {users.map((user) => (
        <tr key={user.name}>
          <th scope="row">{user.name}</th>
          <td>{highestPermission(user) ?? 'none'}</td>
          <td>
            {highestPermission(user) === 'admin'
              ? 'all'
              : user.roles
                  .filter((role) => !RESERVED.includes(role))
                  .map((role) => `${role}: ${keysOf.get(role)?.join(', ') || 'none'}`)
                  .join('; ') || 'none'}
          </td>
          <td>{user.hasPassword ? 'yes' : 'no'}</td>
        </tr>
      ))}
    </ReloadableList>
  );
}

interface Certificate {
  readonly name: string;
  readonly endsInMs: number;
  readonly isOverdue: boolean;
  readonly problem?: string;
}

interface StatusResponse {
  readonly status: { readonly certificateEndsInMs: number; readonly certificateIsOverdue: boolean };
}

async function fetchCertificate(name: string, signal: AbortSignal): Promise<Certificate> {
  try {
    const { status } = await callNode<StatusResponse>('funk.v1.Node/GetStatus', {}, { signal, node: name });
    return { name, endsInMs: status.certificateEndsInMs, isOverdue: status.certificateIsOverdue };
  } catch (error) {
    if (error instanceof NoResponseError) throw error;
    return { name, endsInMs: 0, isOverdue: false, problem: errorMessage(error) };
  }
}

/** Lists the voters' certificates in order of expiry, soonest first. */
export function CertificateList({ clusterState }: { readonly clusterState: ClusterState }): JSX.Element {
  const labels = useNodeLabels();
  const polled = usePolled(async (signal) => {
    const found = await Promise.all(voterNames(clusterState).map((name) => fetchCertificate(name, signal)));
    return found.sort((a, b) => a.endsInMs - b.endsInMs);
  }, FETCH_ONCE);
  return (
    <ReloadableList title="Voter certificates" polled={polled} heads={['Node', 'Expires', 'Renewal']}>
      {polled.response?.map(({ name, endsInMs, isOverdue, problem }) => (
        <tr key={name}>
          <th scope="row">{labels.of(name)}</th>
          <td>{problem === undefined ? formatExpiry(endsInMs) : 'unknown'}</td>
          <td class={isOverdue || problem !== undefined ? 'failed' : ''}>
            {problem ?? (isOverdue ? "overdue; see the node's log" : 'automatic')}
          </td>
        </tr>
      ))}
    </ReloadableList>
  );
}
