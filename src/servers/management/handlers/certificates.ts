/** Implements the methods of funk.v1.Security that issue certificates, rotate the CA and secure a cluster. */
import { whenBudgetAllows } from '../../../io/pacing/job-queues.ts';
import { changeAuth, readAuth } from '../../../api/access/auth-store.ts';
import { RefusedError } from '../../../api/handle-errors.ts';
import { BadTokenError, InvalidRequestError } from '../../../api/management/errors.ts';
import { SECURITY_SERVICE } from '../../../api/management/protos.ts';
import type { StoreAccess } from '../../../api/store-access.ts';
import type { ExchangeAuthorityRequest__Output } from '../../../gen/funk/v1/ExchangeAuthorityRequest.ts';
import type { ExchangeAuthorityResponse } from '../../../gen/funk/v1/ExchangeAuthorityResponse.ts';
import type { FinishSecuringRequest__Output } from '../../../gen/funk/v1/FinishSecuringRequest.ts';
import type { FinishSecuringResponse } from '../../../gen/funk/v1/FinishSecuringResponse.ts';
import type { IssueCertificateRequest__Output } from '../../../gen/funk/v1/IssueCertificateRequest.ts';
import type { IssueCertificateResponse } from '../../../gen/funk/v1/IssueCertificateResponse.ts';
import { SystemClock } from '../../../io/system-clock.ts';
import { rotationProgress } from '../../../io/tls/ca-rotation.ts';
import { createCa, issueCertificate as sign } from '../../../io/tls/certificate-authority.ts';
import type { CertificateIssuer } from '../../../io/tls/certificate-issuer.ts';
import { serializeCa } from '../../../io/tls/identity-directory.ts';
import { fingerprintOf, parseToken, verifySecret } from '../../../io/tls/token-text.ts';
import type { Caller } from '../../../model/security/access.ts';
import {
  type AccessToken,
  type CaRotation,
  type AuthUser,
  belongsToUser,
  removalOf,
} from '../../../model/security/auth.ts';
import { type Identity, allowsRole, isSecretDomain } from '../../../model/security/identity.ts';
import { type ClusterId, isNodeId } from '../../../model/ids.ts';
import type { NodeView } from '../../../model/node/node-view.ts';
import { accordingToClock } from '../../../io/tls/clock-text.ts';
import { removedText } from '../../../model/cluster/removal.ts';
import { TAG_ROLE } from '../../../model/gossip/tags.ts';
import { atLeader } from '../leader-forwarder.ts';
import type { HandlerContext } from '../rpc.ts';
import type { UnaryCall } from '../unary-call.ts';
import { revokeTokensOfOtherCAs } from './tokens.ts';

const METHOD = `${SECURITY_SERVICE}/IssueCertificate`;
const NEW_TOKEN_ADVICE = 'create a new one with "funkctl token create"';

/**
 * Implements funk.v1 IssueCertificate, which issues a certificate to the bearer of a token, or renews an existing
 * certificate. Voters handle the request. Other nodes forward it to the leader if it contains a token.
 */
export async function issueCertificate(
  context: HandlerContext,
  call: UnaryCall<IssueCertificateRequest__Output>,
): Promise<IssueCertificateResponse> {
  try {
    return await issue(context, call);
  } catch (error) {
    if (error instanceof BadTokenError)
      context.access.record(call.caller, METHOD, { kind: 'unknown', reason: error.message });
    throw error;
  }
}

async function issue(
  context: HandlerContext,
  call: UnaryCall<IssueCertificateRequest__Output>,
): Promise<IssueCertificateResponse> {
  const { access, handle, forwarder, protos, store, identity, issuer } = context;
  const { request } = call;
  if (store === undefined || identity === undefined || issuer === undefined)
    throw new RefusedError('this cluster is not secured, so it does not issue certificates');
  const { material } = identity;
  const { domain } = material;
  if (domain === undefined)
    throw new RefusedError("this cluster's certificates are signed by your own CA: request one from that CA");
  const { authority, clusterName } = issuer;
  if (authority === undefined && request.token === '')
    throw new RefusedError('only voters can process certificate renewals: send the request to a voter');
  if (authority === undefined)
    return await forwarder.forward(call, handle.view().leader, protos.security.IssueCertificate, request);
  const verified = request.token === '' ? undefined : await verifyToken(store, request.token);
  const token = verified?.token;
  const named =
    verified === undefined
      ? await verifyCertificateOwner(store, issuer, call.caller, domain)
      : identityFor(context, verified, domain, request);
  rejectOtherCluster(request, clusterName, handle.view().clusterId);
  await whenBudgetAllows();
  // Sign before consuming the token, so that the token is not wasted if signing fails because of an invalid key or
  // host.
  const certificate = sign(authority, {
    identity: named,
    publicKey: new Uint8Array(request.publicKey),
    hosts: request.hosts,
    now: new SystemClock().wall(),
    ...(issuer.lifetimeMs !== undefined && { lifetimeMs: issuer.lifetimeMs }),
  });
  if (token?.isForOneUse === true) await consumeToken(store, token);
  access.record({ ...call.caller, identity: named }, METHOD, undefined);
  const isNode = named.kind === 'node';
  const isVoter = isNode && named.role === 'voter';
  return {
    certificate,
    authorities: [...material.authorities],
    authorityKey: isVoter ? authority.key : '',
    nextAuthority: isVoter && issuer.nextAuthority !== undefined ? serializeCa(issuer.nextAuthority) : '',
    gossipKeys: isNode ? issuer.gossipKeys.map((key) => Buffer.from(key)) : [],
    clusterName,
    plainConnections: identity.plain,
  };
}

/** Rejects a node that is configured for another cluster, because it would be isolated even with the certificate. */
function rejectOtherCluster(
  request: IssueCertificateRequest__Output,
  clusterName: string,
  clusterId: ClusterId | undefined,
): void {
  if (request.clusterName !== '' && request.clusterName !== clusterName)
    throw new InvalidRequestError(
      `the token is for the cluster "${clusterName}", not for "${request.clusterName}": start the node with --cluster-name ${clusterName}`,
    );
  if (request.clusterId !== '' && clusterId !== undefined && request.clusterId !== clusterId)
    throw new InvalidRequestError(
      "the node's data belongs to another cluster: use an empty --data-dir to join as a new node",
    );
}

interface VerifiedToken {
  readonly token: AccessToken;
  /** The user, if this is a login token. */
  readonly user: AuthUser | undefined;
  /** The revision of the auth state (users, roles and tokens). */
  readonly revision: number;
}

async function verifyToken(store: StoreAccess, text: string): Promise<VerifiedToken> {
  const parts = parseToken(text);
  if (typeof parts === 'string') throw new BadTokenError(`the token ${parts}`);
  const { tokens, users, revision } = await readAuth(store);
  const token = tokens.find(({ id }) => id === parts.id);
  if (token === undefined || !verifySecret(parts.secret, token.secretHash))
    throw new BadTokenError(
      `unknown token: it has already been used, was revoked, or has expired; ${NEW_TOKEN_ADVICE}`,
    );
  const now = new SystemClock().wall();
  if (token.endsAt <= now)
    throw new BadTokenError(`this token has expired ${accordingToClock('the node', now)}; ${NEW_TOKEN_ADVICE}`);
  const { use } = token;
  return { token, user: use.kind === 'login' ? users.find(({ name }) => name === use.user) : undefined, revision };
}

/** Returns the identity in the connection's certificate. A deleted user cannot renew their certificate. */
async function verifyCertificateOwner(
  store: StoreAccess,
  issuer: CertificateIssuer,
  { identity, removed, lostAccess }: Caller,
  domain: string,
): Promise<Identity> {
  if (removed !== undefined) throw new RefusedError(removedText(removed));
  if (identity?.domain !== domain) throw new BadTokenError('provide a token, or present the certificate to be renewed');
  // A voter that has no leader may have missed the node's removal or the user's deletion.
  const { users, shutOut } = await readAuth(store);
  if (identity.kind === 'node') {
    const isRevoked = removalOf(identity, shutOut) !== undefined || lostAccess?.() !== undefined;
    if (!isRevoked && !issuer.isRemoved(identity.nodeId)) return identity;
    throw new RefusedError(removedText({ node: identity.nodeId, by: '' }));
  }
  if (users.some((user) => belongsToUser(identity, user))) return identity;
  throw new BadTokenError(`user ${identity.user} no longer exists`);
}

function identityFor(
  { handle }: HandlerContext,
  { token: { use }, user, revision }: VerifiedToken,
  domain: string,
  { nodeId, nodeRole }: IssueCertificateRequest__Output,
): Identity {
  if (use.kind === 'login') {
    if (nodeId !== '')
      throw new BadTokenError(
        'this is a user token, for use with "funkctl login"; a node needs a token from "funkctl token create"',
      );
    if (user === undefined) throw new BadTokenError(`user ${use.user} no longer exists; ${NEW_TOKEN_ADVICE}`);
    return { kind: 'user', domain, user: user.name, since: user.since };
  }
  if (nodeId === '')
    throw new BadTokenError('this is a node token: create a user token with "funkctl token create NAME"');
  if (!isNodeId(nodeId))
    throw new InvalidRequestError('a node id must consist of 1 to 64 letters, digits, "-", "." and "_"');
  // Without this check, the token's bearer could impersonate a running node.
  const existingMember = handle.view().members.find(({ name }) => name === nodeId);
  if (existingMember?.isRemoved === true)
    throw new RefusedError(`the removed node ${nodeId} is still running: stop it first`);
  if (existingMember?.status === 'alive')
    throw new RefusedError(
      `a node named ${nodeId} is already running in this cluster: give the new node a different --node-id`,
    );
  const role = (['voter', 'non-voter', 'non-member'] as const).find((kind) => kind === (nodeRole || use.role));
  if (role === undefined) throw new InvalidRequestError("a node's role must be voter, non-voter or non-member");
  if (!allowsRole(use.role, role))
    throw new BadTokenError(
      `this token is for a ${use.role}, but the node is a ${role}: ` +
        `create a matching token with "funkctl token create --node-role ${role}"`,
    );
  return { kind: 'node', domain, role, nodeId, since: revision };
}

/**
 * Consumes a single-use token. If two requests race, the second one finds the token already deleted and is rejected.
 */
async function consumeToken(store: StoreAccess, { id }: AccessToken): Promise<void> {
  try {
    await changeAuth(store, { kind: 'deleteToken', id });
  } catch (error) {
    if (error instanceof RefusedError)
      throw new BadTokenError(`this single-use token has already been used; ${NEW_TOKEN_ADVICE}`);
    throw error;
  }
}

/**
 * Implements funk.v1 ExchangeAuthority, which rotates the certificate authority in phases while the cluster keeps
 * running.
 */
export function exchangeAuthority(
  context: HandlerContext,
  call: UnaryCall<ExchangeAuthorityRequest__Output>,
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
  if (isSecretDomain(domain))
    throw new RefusedError(
      'this cluster derives its CA from its secret: follow "Changing the secret" in docs/guides/security.md',
    );
  return atLeader(context, call, protos.security.ExchangeAuthority, async () => {
    const { caRotation } = await readAuth(store);
    return await step({ store, issuer, domain, view: handle.view() }, call.request, caRotation);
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
  { exchange: wanted, dropsFormer }: ExchangeAuthorityRequest__Output,
  caRotation: CaRotation | undefined,
): Promise<ExchangeAuthorityResponse> {
  const { store } = rotation;
  if (caRotation === undefined) {
    if (wanted === '') return respond(rotation, await startRotation(rotation));
    // Revoke the tokens here too, in case the leader changed between the two store updates.
    await revokeTokensOfOtherCAs(store, wanted);
    return { exchange: wanted, phase: 'ended', ...progress(rotation, undefined) };
  }
  const { phase, next } = caRotation;
  if (wanted !== '' && wanted !== fingerprintOf(next))
    throw new RefusedError('another CA rotation has started in the meantime: run the command again to continue it');
  const { waitingFor } = progress(rotation, caRotation);
  if (phase === 'trusting' && isNextKeyLost(rotation, caRotation))
    return respond(rotation, await startRotation(rotation));
  if (waitingFor.length > 0 || (phase === 'signing' && !dropsFormer)) return respond(rotation, caRotation);
  if (phase === 'trusting') {
    await changeAuth(store, { kind: 'signByNextAuthority', next });
    return respond(rotation, { ...caRotation, phase: 'signing' });
  }
  await changeAuth(store, { kind: 'endAuthorityExchange', next });
  await revokeTokensOfOtherCAs(store, fingerprintOf(next));
  return { exchange: fingerprintOf(next), phase: 'ended', ...progress(rotation, undefined) };
}

/**
 * Returns whether the new CA's key is lost, because the only voter that had it is gone and no other voter has fetched
 * it.
 */
function isNextKeyLost(rotation: RotationContext, caRotation: CaRotation): boolean {
  const { issuer, view } = rotation;
  if (issuer.nextAuthority?.certificate === caRotation.next) return false;
  const { waitingFor } = progress(rotation, caRotation);
  const voters = view.members.filter(({ status, tags }) => status === 'alive' && tags.get(TAG_ROLE) === 'voter');
  return voters.every(({ name }) => waitingFor.includes(name));
}

async function startRotation({ store, issuer, domain, view }: RotationContext): Promise<CaRotation> {
  const { authority: former } = issuer;
  if (former === undefined || issuer.prepareCa === undefined)
    throw new RefusedError('the leader does not have the CA key');
  const next = createCa(domain, new SystemClock().wall(), former);
  // Prepare the new CA before announcing it, because the other nodes will then request its key. The gossip key is not
  // rotated if the cluster includes Serf agents, because they could not obtain the new key.
  const hasAgents = view.members.some(({ status, tags }) => status === 'alive' && !tags.has(TAG_ROLE));
  const gossipKey = await issuer.prepareCa(next, { withGossipKey: !hasAgents });
  const caRotation = { former: former.certificate, next: next.certificate, gossipKey };
  await changeAuth(store, { kind: 'exchangeAuthority', ...caRotation });
  return { phase: 'trusting', ...caRotation };
}

function respond(rotation: RotationContext, caRotation: CaRotation): ExchangeAuthorityResponse {
  return { exchange: fingerprintOf(caRotation.next), phase: caRotation.phase, ...progress(rotation, caRotation) };
}

function progress(
  { view, issuer }: RotationContext,
  caRotation: CaRotation | undefined,
): { readonly waitingFor: string[]; readonly away: string[] } {
  const { waitingFor, away } = rotationProgress(caRotation, view.members, (node) => issuer.isRemoved(node));
  return { waitingFor: [...waitingFor], away: [...away] };
}

/**
 * Implements funk.v1 FinishSecuring. Once it completes, all nodes in the running cluster reject connections without
 * TLS, and every caller needs a credential.
 */
export async function finishSecuring(
  { access, securing }: HandlerContext,
  { caller, signal }: UnaryCall<FinishSecuringRequest__Output>,
): Promise<FinishSecuringResponse> {
  if (securing === undefined)
    throw new RefusedError(
      'this node has no certificate: restart all nodes with a secret, or one with --secure first, and the others with --token',
    );
  if (securing.notReady !== undefined) {
    await access.settle(caller);
    if (!access.principalOf(caller).rights.includes('admin'))
      throw new RefusedError(
        'you would be locked out: present an admin credential, such as the one that ' +
          'the first node saved in ~/.config/funkctl',
      );
  }
  await securing.finish(signal);
  return {};
}
