/** Who may do what: the reader, the tokens that can be used, and who has asked for what. */
import type { JSX } from 'preact';
import type { Action } from '../view/actions.ts';
import { ageText } from '../view/times.ts';
import { ActionCell, useMay } from './action-button.tsx';
import { useAsked } from './asked.ts';
import { ask } from './calls.ts';
import { useKnown } from './hooks.ts';
import { PresentAlone } from './present-alone.tsx';
import { CertificateList, ONCE, ToldList, UserList } from './security-lists.tsx';
import { shellOperand } from '../../../model/text/printed-text.ts';

export function SecurityView(): JSX.Element | null {
  const { caller, picture } = useKnown();
  if (caller === undefined || picture === undefined) return null;
  const { certificate, id } = picture.node;
  const isAdmin = caller.isEnforced && caller.rights.includes('admin');
  return (
    <section class="panel" aria-labelledby="security">
      <h1 id="security">Security</h1>
      <PresentAlone what="Rights, tokens and calls are shown" />
      <dl class="facts">
        <div>
          <dt>You are</dt>
          <dd>{caller.user === '' ? 'nobody in particular' : caller.user}</dd>
          <dd class="note">{caller.isEnforced ? 'callers need rights' : 'nobody needs a credential'}</dd>
        </div>
        <div>
          <dt>You may</dt>
          <dd>{caller.rights.length === 0 ? 'nothing' : caller.rights.join(', ')}</dd>
          <dd class="note">from this browser</dd>
        </div>
        <div>
          <dt>Certificate of {id}</dt>
          <dd>{certificate === null ? 'none' : `ends in ${ageText(certificate.endsAt - picture.wall)}`}</dd>
          <dd class="note">
            {certificate === null
              ? 'connections are not encrypted'
              : certificate.isOverdue
                ? 'it is not renewed: see the log of the node'
                : 'it is renewed by itself'}
          </dd>
        </div>
      </dl>
      {caller.why !== '' && <p class="why">{caller.why}.</p>}
      {!caller.isEnforced && (
        <p class="why">
          Everybody who reaches the ports of this cluster may read and change it. <code>--secure</code> makes a cluster
          that asks for credentials; one that runs already is secured node by node, as the manual says under Security.
        </p>
      )}
      {isAdmin && <UserList />}
      {isAdmin && <Tokens />}
      {isAdmin && certificate !== null && <CertificateList picture={picture} />}
      {isAdmin && <Audit />}
      {caller.isEnforced && !isAdmin && (
        <p class="why">Users, tokens and refused calls are shown to users with the right admin.</p>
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
    right: 'admin',
    text: `Nobody can join or log in by the token ${id} any more. Who has a certificate by it keeps that.`,
    command: `funkctl token revoke ${shellOperand(id)}`,
    method: 'funk.v1.Security/RevokeTokens',
    request: { id },
  };
}

function Tokens(): JSX.Element {
  const { performed } = useKnown();
  const asked = useAsked(
    () => ask<{ tokens: Token[] }>('funk.v1.Security/ListTokens', {}).then(({ tokens }) => tokens),
    { ...ONCE, inputs: [performed] },
  );
  const heads = ['ID', 'For', 'Ends in', ...(useMay('admin') ? ['Action'] : [])];
  return (
    <ToldList title="Tokens that can be used" asked={asked} heads={heads}>
      {asked.answer?.map((token) => (
        <tr key={token.id}>
          <th scope="row">{token.id}</th>
          <td>
            {token.user === '' ? `nodes up to ${token.nodeRole}` : token.user}
            {token.isForOneUse && ', once'}
          </td>
          <td>{ageText(token.endsInMs)}</td>
          <ActionCell action={revokeAction(token)} />
        </tr>
      ))}
    </ToldList>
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
  const asked = useAsked(
    () => ask<{ entries: AuditEntry[] }>('funk.v1.Security/ReadAudit', { limit: 100 }).then(({ entries }) => entries),
    ONCE,
  );
  const entries = [...(asked.answer ?? [])].reverse();
  return (
    <ToldList title="Changes and refused calls at this node" asked={asked} heads={['Ago', 'Who', 'Call', 'Outcome']}>
      {entries.map(({ ageMs, address, user, nodeId, method, outcome }, place) => (
        <tr key={`${entries.length - place}`}>
          <td class="rate">{ageText(ageMs)}</td>
          <td>{user || nodeId || address}</td>
          <td>{method}</td>
          <td class={outcome === 'allowed' ? 'outcome' : 'outcome failed'}>{outcome}</td>
        </tr>
      ))}
    </ToldList>
  );
}
