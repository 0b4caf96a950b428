/**
 * Implements funk.v1 ExchangeAuthority, which rotates the certificate authority in phases while the cluster keeps
 * running.
 */
import type { ExchangeAuthorityRequest__Output } from '../../../../gen/funk/v1/ExchangeAuthorityRequest.ts';
import type { ExchangeAuthorityResponse } from '../../../../gen/funk/v1/ExchangeAuthorityResponse.ts';
import { changeAuth, readAuth } from '../../../../api/access/auth-store.ts';
import { RefusedError } from '../../../../api/handle-errors.ts';
import type { StoreAccess } from '../../../../api/store-access.ts';
import { createAuthority } from '../../../../io/tls/authority.ts';
import { exchangeProgress } from '../../../../io/tls/authority-exchange.ts';
import type { CertificateIssuer } from '../../../../io/tls/certificate-issuer.ts';
import { fingerprintOf } from '../../../../io/tls/token-text.ts';
import { SystemClock } from '../../../../io/system-clock.ts';
import type { AuthorityExchange } from '../../../../model/auth.ts';
import type { NodeView } from '../../../../model/node-view.ts';
import { TAG_ROLE } from '../../../../model/tags.ts';
import { atLeader } from '../../leader-forwarder.ts';
import type { HandlerContext, UnaryCall } from '../../rpc.ts';
import { revokeTokensOfOtherCAs } from './tokens.ts';

type Request = ExchangeAuthorityRequest__Output;

export function exchangeAuthority(
  context: HandlerContext,
  call: UnaryCall<Request>,
): Promise<ExchangeAuthorityResponse> {
  const { handle, store, identity, issuer, protos } = context;
  if (store === undefined || identity === undefined || issuer === undefined)
    throw new RefusedError('this cluster is not secured, so it has no CA: see "funknode --secure"');
  const { domain } = identity.material;
  if (domain === undefined)
    throw new RefusedError(
      "this cluster's certificates are signed by your own CA: add the new CA to the --ca-file " +
        'on all nodes, then replace their certificates, then remove the old CA',
    );
  return atLeader(context, call, protos.security.ExchangeAuthority, async () => {
    const { exchange } = await readAuth(store);
    return await step({ store, issuer, domain, view: handle.view() }, call.request, exchange);
  });
}

interface RotationContext {
  readonly store: StoreAccess;
  readonly issuer: CertificateIssuer;
  readonly domain: string;
  readonly view: NodeView;
}

async function step(
  rotation: RotationContext,
  { exchange: wanted, dropsFormer }: Request,
  exchange: AuthorityExchange | undefined,
): Promise<ExchangeAuthorityResponse> {
  const { store } = rotation;
  if (exchange === undefined) {
    if (wanted === '') return answer(rotation, await startRotation(rotation));
    // Revoke the tokens here too, in case the leader changed between the two store updates.
    await revokeTokensOfOtherCAs(store, wanted);
    return { exchange: wanted, phase: 'ended', ...progress(rotation, undefined) };
  }
  const { phase, next } = exchange;
  if (wanted !== '' && wanted !== fingerprintOf(next))
    throw new RefusedError('another CA rotation has started in the meantime: run the command again to continue it');
  const { waitingFor } = progress(rotation, exchange);
  if (phase === 'trusting' && isNextKeyLost(rotation, exchange)) return answer(rotation, await startRotation(rotation));
  if (waitingFor.length > 0 || (phase === 'signing' && !dropsFormer)) return answer(rotation, exchange);
  if (phase === 'trusting') {
    await changeAuth(store, { kind: 'signByNextAuthority', next });
    return answer(rotation, { ...exchange, phase: 'signing' });
  }
  await changeAuth(store, { kind: 'endAuthorityExchange', next });
  await revokeTokensOfOtherCAs(store, fingerprintOf(next));
  return { exchange: fingerprintOf(next), phase: 'ended', ...progress(rotation, undefined) };
}

/**
 * Returns whether the new CA's key is lost, because the only voter that had it is gone and no other voter has fetched
 * it.
 */
function isNextKeyLost(rotation: RotationContext, exchange: AuthorityExchange): boolean {
  const { issuer, view } = rotation;
  if (issuer.nextAuthority?.certificate === exchange.next) return false;
  const { waitingFor } = progress(rotation, exchange);
  const voters = view.members.filter(({ status, tags }) => status === 'alive' && tags.get(TAG_ROLE) === 'voter');
  return voters.every(({ name }) => waitingFor.includes(name));
}

async function startRotation({ store, issuer, domain, view }: RotationContext): Promise<AuthorityExchange> {
  const { authority: former } = issuer;
  if (former === undefined || issuer.prepareAuthority === undefined)
    throw new RefusedError('the leader does not have the CA key');
  const next = createAuthority(domain, new SystemClock().wall(), former);
  // Prepare the new CA before announcing it, because the other nodes will then request its key. The gossip key is not
  // rotated if the cluster includes Serf agents, because they could not obtain the new key.
  const hasAgents = view.members.some(({ status, tags }) => status === 'alive' && !tags.has(TAG_ROLE));
  const gossipKey = await issuer.prepareAuthority(next, { withGossipKey: !hasAgents });
  const exchange = { former: former.certificate, next: next.certificate, gossipKey };
  await changeAuth(store, { kind: 'exchangeAuthority', ...exchange });
  return { phase: 'trusting', ...exchange };
}

function answer(rotation: RotationContext, exchange: AuthorityExchange): ExchangeAuthorityResponse {
  return { exchange: fingerprintOf(exchange.next), phase: exchange.phase, ...progress(rotation, exchange) };
}

function progress(
  { view, issuer }: RotationContext,
  exchange: AuthorityExchange | undefined,
): { readonly waitingFor: string[]; readonly away: string[] } {
  const { waitingFor, away } = exchangeProgress(exchange, view.members, (node) => issuer.isRemoved(node));
  return { waitingFor: [...waitingFor], away: [...away] };
}
