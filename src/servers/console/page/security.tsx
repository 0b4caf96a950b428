/** The security view, which shows the user's permissions, the valid tokens and the audit log. */
import type { JSX } from 'preact';
import { formatDuration } from '../../../model/text/durations.ts';
import type { Action } from '../view/action.ts';
import { formatExpiry } from '../view/times.ts';
import { ActionCell, useHasPermission } from './action-button.tsx';
import { usePolled } from './use-polled.ts';
import { callNode } from './calls.ts';
import { useNodeLabels, usePageState } from './hooks.ts';
import { CurrentOnlyNotice } from './current-only-notice.tsx';
import { CertificateList, FETCH_ONCE, ReloadableList, UserList } from './security-lists.tsx';
import { shellOperand } from '../../../model/text/printed-text.ts';

export function SecurityView(): JSX.Element {
  const { caller, clusterState } = usePageState();
  const labels = useNodeLabels();
  if (caller === undefined || clusterState === undefined) return <p class="quiet pad">Loading…</p>;
  const { certificate, id } = clusterState.node;
  const isAdmin = caller.isEnforced && caller.rights.includes('admin');
  return (
    <section class="panel" aria-labelledby="security">
      <h1 id="security">Security</h1>
      <CurrentOnlyNotice what="Permissions, tokens and the audit log" />
      <dl class="facts">
        <div>
          <dt>User</dt>
          <dd>{caller.user === '' ? 'anonymous' : caller.user}</dd>
          <dd class="note">{caller.isEnforced ? 'authentication is enabled' : 'authentication is disabled'}</dd>
        </div>
        <div>
          <dt>Permissions</dt>
          <dd>{caller.rights.length === 0 ? 'none' : caller.rights.join(', ')}</dd>
          <dd class="note">in this browser</dd>
        </div>
        <div>
          <dt>Certificate expiry on {labels.of(id)}</dt>
          <dd>{certificate === null ? 'no certificate' : formatExpiry(certificate.endsAt - clusterState.wall)}</dd>
          <dd class="note">
            {certificate === null
              ? 'connections are not encrypted'
              : certificate.isOverdue
                ? "renewal is overdue; see the node's log"
                : 'renewed automatically'}
          </dd>
        </div>
      </dl>
      {caller.why !== '' && <p class="why">{caller.why}.</p>}
      {!caller.isEnforced && (
        <p class="why">
          This cluster trusts its own machines, and any machine on the local network can join it. To require
          credentials, give all nodes the same <code>FUNKNODE_SECRET</code>. The Security page of the manual explains
          how to secure a running cluster, one node at a time.
        </p>
      )}
      {isAdmin && <UserList />}
      {isAdmin && <Tokens />}
      {isAdmin && certificate !== null && <CertificateList clusterState={clusterState} />}
      {isAdmin && <Audit />}
      {caller.isEnforced && !isAdmin && (
        <p class="why">Viewing users, tokens and the audit log requires the admin permission.</p>
      )}
    </section>
  );
}

interface Token {
  readonly id: string;
  readonly nodeRole: string;
  readonly user: string;
  readonly endsInMs: number;
  readonly isForOneUse: boolean;
}

function revokeAction({ id }: Token): Action {
  return {
    name: 'Revoke',
    permission: 'admin',
    text: `Revokes token ${id}, so that it can no longer be used to join or log in. Certificates that were already issued with it remain valid.`,
    command: `funkctl token revoke ${shellOperand(id)}`,
    method: 'funk.v1.Security/RevokeTokens',
    request: { id },
  };
}

function Tokens(): JSX.Element {
  const polled = usePolled(
    (signal) =>
      callNode<{ tokens: Token[] }>('funk.v1.Security/ListTokens', {}, { signal }).then(({ tokens }) => tokens),
    FETCH_ONCE,
  );
  const heads = ['ID', 'Issued for', 'Expires', ...(useHasPermission('admin') ? ['Action'] : [])];
  return (
    <ReloadableList title="Active tokens" polled={polled} heads={heads}>
      {polled.response?.map((token) => (
        <tr key={token.id}>
          <th scope="row">{token.id}</th>
          <td>
            {token.user === '' ? `joining nodes (highest role: ${token.nodeRole})` : token.user}
            {token.isForOneUse && ', single-use'}
          </td>
          <td>{formatExpiry(token.endsInMs)}</td>
          <ActionCell action={revokeAction(token)} />
        </tr>
      ))}
    </ReloadableList>
  );
}

interface AuditEntry {
  readonly ageMs: number;
  readonly address: string;
  readonly user: string;
  readonly nodeId: string;
  readonly method: string;
  readonly outcome: string;
}

function Audit(): JSX.Element {
  const labels = useNodeLabels();
  const polled = usePolled(
    (signal) =>
      callNode<{ entries: AuditEntry[] }>('funk.v1.Security/ReadAudit', {}, { signal }).then(({ entries }) => entries),
    FETCH_ONCE,
  );
  const entries = [...(polled.response ?? [])].reverse();
  return (
    <ReloadableList title="Audit log for this node" polled={polled} heads={['Time', 'Caller', 'Request', 'Outcome']}>
      {entries.map(({ ageMs, address, user, nodeId, method, outcome }, place) => (
        <tr key={`${entries.length - place}`}>
          <td class="rate">{formatDuration(ageMs, 'short')} ago</td>
          <td>{user || labels.of(nodeId) || address}</td>
          <td>{method}</td>
          <td class={outcome === 'allowed' ? 'outcome' : 'outcome failed'}>{outcome}</td>
        </tr>
      ))}
    </ReloadableList>
  );
}
