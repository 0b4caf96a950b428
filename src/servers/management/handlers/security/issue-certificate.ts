/**
 * Implements funk.v1 IssueCertificate, which issues a certificate to the bearer of a token, or renews an existing
 * certificate. Voters handle the request. Other nodes forward it to the leader if it contains a token.
 */
import type { IssueCertificateRequest__Output } from '../../../../gen/funk/v1/IssueCertificateRequest.ts';
import type { IssueCertificateResponse } from '../../../../gen/funk/v1/IssueCertificateResponse.ts';
import { changeAuth, readAuth } from '../../../../api/access/auth-store.ts';
import { RefusedError } from '../../../../api/handle-errors.ts';
import type { StoreAccess } from '../../../../api/store-access.ts';
import { issueCertificate as sign } from '../../../../io/tls/authority.ts';
import type { CertificateIssuer } from '../../../../io/tls/certificate-issuer.ts';
import { serializeAuthority } from '../../../../io/tls/identity-folder.ts';
import { SystemClock } from '../../../../io/system-clock.ts';
import { verifySecret, parseToken } from '../../../../io/tls/token-text.ts';
import type { Caller } from '../../../../model/access.ts';
import { type AccessToken, type AuthUser, belongsToUser } from '../../../../model/auth.ts';
import { type Identity, allowsRole } from '../../../../model/identity.ts';
import { type ClusterId, isNodeId } from '../../../../model/ids.ts';
import { removedText } from '../../../../model/removal.ts';
import { BadTokenError, InvalidRequestError } from '../../../../api/management/errors.ts';
import { SECURITY_SERVICE } from '../../../../api/management/protos.ts';
import type { HandlerContext, UnaryCall } from '../../rpc.ts';

type Request = IssueCertificateRequest__Output;

const METHOD = `${SECURITY_SERVICE}/IssueCertificate`;
const NEW_TOKEN_ADVICE = 'create a new one with "funkctl token create"';

export async function issueCertificate(
  context: HandlerContext,
  call: UnaryCall<Request>,
): Promise<IssueCertificateResponse> {
  try {
    return await issue(context, call);
  } catch (error) {
    if (error instanceof BadTokenError)
      context.access.record(call.caller, METHOD, { kind: 'unknown', reason: error.message });
    throw error;
  }
}

async function issue(context: HandlerContext, call: UnaryCall<Request>): Promise<IssueCertificateResponse> {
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
  // Sign before consuming the token, so that the token is not wasted if signing fails because of an invalid key or
  // host.
  const certificate = sign(authority, {
    identity: named,
    publicKey: new Uint8Array(request.publicKey),
    hosts: request.hosts,
    now: new SystemClock().wall(),
    ...(issuer.lifeMs !== undefined && { lifeMs: issuer.lifeMs }),
  });
  if (token?.isForOneUse === true) await consumeToken(store, token);
  access.record({ ...call.caller, identity: named }, METHOD, undefined);
  const isNode = named.kind === 'node';
  const isVoter = isNode && named.role === 'voter';
  return {
    certificate,
    authorities: [...material.authorities],
    authorityKey: isVoter ? authority.key : '',
    nextAuthority: isVoter && issuer.nextAuthority !== undefined ? serializeAuthority(issuer.nextAuthority) : '',
    gossipKeys: isNode ? issuer.gossipKeys.map((key) => Buffer.from(key)) : [],
    clusterName,
    plainConnections: identity.plain,
  };
}

/** Rejects a node that is configured for another cluster, because it would be isolated even with the certificate. */
function rejectOtherCluster(request: Request, clusterName: string, clusterId: ClusterId | undefined): void {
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
  if (token.endsAt <= new SystemClock().wall()) throw new BadTokenError(`this token has expired; ${NEW_TOKEN_ADVICE}`);
  const { use } = token;
  return { token, user: use.kind === 'login' ? users.find(({ name }) => name === use.user) : undefined, revision };
}

/** Returns the identity in the connection's certificate. A deleted user cannot renew their certificate. */
async function verifyCertificateOwner(
  store: StoreAccess,
  issuer: CertificateIssuer,
  { identity, removed }: Caller,
  domain: string,
): Promise<Identity> {
  if (removed !== undefined) throw new RefusedError(removedText(removed));
  if (identity?.domain !== domain) throw new BadTokenError('provide a token, or present the certificate to be renewed');
  if (identity.kind === 'node') {
    if (!issuer.isRemoved(identity.nodeId)) return identity;
    throw new RefusedError(removedText({ node: identity.nodeId, by: '' }));
  }
  const { users } = await readAuth(store);
  if (users.some((user) => belongsToUser(identity, user))) return identity;
  throw new BadTokenError(`user ${identity.user} no longer exists`);
}

function identityFor(
  { handle }: HandlerContext,
  { token: { use }, user, revision }: VerifiedToken,
  domain: string,
  { nodeId, nodeRole }: Request,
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
