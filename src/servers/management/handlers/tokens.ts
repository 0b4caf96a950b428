/**
 * Implements funk.v1 CreateToken, ListTokens and RevokeTokens. A token lets its bearer join as a node or log in as a
 * user.
 */
import type { CreateTokenRequest__Output } from '../../../gen/funk/v1/CreateTokenRequest.ts';
import type { CreateTokenResponse } from '../../../gen/funk/v1/CreateTokenResponse.ts';
import type { ListTokensRequest__Output } from '../../../gen/funk/v1/ListTokensRequest.ts';
import type { ListTokensResponse } from '../../../gen/funk/v1/ListTokensResponse.ts';
import type { RevokeTokensRequest__Output } from '../../../gen/funk/v1/RevokeTokensRequest.ts';
import type { RevokeTokensResponse } from '../../../gen/funk/v1/RevokeTokensResponse.ts';
import type { Token } from '../../../gen/funk/v1/Token.ts';
import { changeAuth, readAuth } from '../../../api/access/auth-store.ts';
import { RefusedError } from '../../../api/handle-errors.ts';
import type { StoreAccess } from '../../../api/store-access.ts';
import { SystemClock } from '../../../io/system-clock.ts';
import { newToken } from '../../../io/tls/token-text.ts';
import type { TlsIdentity } from '../../../io/tls/tls-identity.ts';
import type { AccessToken, AuthView } from '../../../model/security/auth.ts';
import type { NodeKind } from '../../../model/node/node-state.ts';
import { InvalidRequestError } from '../../../api/management/errors.ts';
import type { HandlerContext } from '../rpc.ts';
import type { UnaryCall } from '../unary-call.ts';
import { addUser, grantRoles } from './users.ts';

const HOUR_MS = 3_600_000;
const DEFAULT_VALIDITY_MS: number = 24 * HOUR_MS;
const MAX_VALIDITY_MS: number = 366 * 24 * HOUR_MS;
const USER_BYTES_MAX = 128;
const NODE_KINDS: readonly NodeKind[] = ['voter', 'non-voter', 'non-member'];

type Request = CreateTokenRequest__Output;

export async function createToken(
  context: HandlerContext,
  { request }: UnaryCall<Request>,
): Promise<CreateTokenResponse> {
  const { store, identity } = requireSecured(context);
  const use = parseTokenUse(request, identity);
  const lastsMs = request.lastsMs === 0 ? DEFAULT_VALIDITY_MS : request.lastsMs;
  if (lastsMs > MAX_VALIDITY_MS) throw new InvalidRequestError('a token can be valid for at most 366d');
  const auth = await readAuth(store);
  if (use.kind === 'login') await prepareUser(store, auth, { user: use.user, roles: request.roles });
  const now = new SystemClock().wall();
  // Delete expired tokens here, because they are not cleaned up anywhere else.
  for (const token of auth.tokens) if (token.endsAt <= now) await revoke(store, token.id);
  const { text, ...tokenFields } = newToken(caOf(identity));
  const token = { ...tokenFields, use, endsAt: now + lastsMs, isForOneUse: request.isForOneUse };
  await changeAuth(store, { kind: 'addToken', token });
  return { token: text, created: toTokenMessage(token, now) };
}

/** Lists the tokens that have not expired. */
export async function listTokens(
  context: HandlerContext,
  _call: UnaryCall<ListTokensRequest__Output>,
): Promise<ListTokensResponse> {
  const { tokens } = await readAuth(requireSecured(context).store);
  const now = new SystemClock().wall();
  return { tokens: tokens.filter(({ endsAt }) => endsAt > now).map((token) => toTokenMessage(token, now)) };
}

/** Revokes the tokens that refer to a different CA. They are unusable because that CA is no longer trusted. */
export async function revokeTokensOfOtherCAs(store: StoreAccess, authority: string): Promise<void> {
  const { tokens } = await readAuth(store);
  for (const token of tokens) if (token.authority !== authority) await revoke(store, token.id);
}

export async function revokeTokens(
  context: HandlerContext,
  { request: { id } }: UnaryCall<RevokeTokensRequest__Output>,
): Promise<RevokeTokensResponse> {
  const { store } = requireSecured(context);
  if (id === '') await changeAuth(store, { kind: 'deleteAllTokens' });
  else await changeAuth(store, { kind: 'deleteToken', id });
  return {};
}

function requireSecured({ store, identity }: HandlerContext): {
  readonly store: StoreAccess;
  readonly identity: TlsIdentity;
} {
  if (store !== undefined && identity !== undefined) return { store, identity };
  throw new RefusedError('this cluster is not secured, so it does not use tokens');
}

function parseTokenUse({ nodeRole, user, roles }: Request, { material }: TlsIdentity): AccessToken['use'] {
  if ((nodeRole === '') === (user === ''))
    throw new InvalidRequestError('a token must be for either a node role or a user');
  if (user !== '') {
    if (Buffer.byteLength(user) <= USER_BYTES_MAX) return { kind: 'login', user };
    throw new InvalidRequestError(`a user name must not exceed ${USER_BYTES_MAX} bytes`);
  }
  if (roles.length > 0) throw new InvalidRequestError('roles apply to users, not to node tokens');
  const role = NODE_KINDS.find((kind) => kind === nodeRole);
  if (role === undefined) throw new InvalidRequestError(`a node's role must be one of ${NODE_KINDS.join(', ')}`);
  if (material.domain === undefined)
    throw new RefusedError(
      "this cluster's certificates are signed by your own CA: nodes join with a certificate from that CA",
    );
  return { kind: 'join', role };
}

/** Creates the user if it does not exist, and grants it any of `roles` that it lacks. */
async function prepareUser(
  store: StoreAccess,
  auth: AuthView,
  { user, roles }: { readonly user: string; readonly roles: readonly string[] },
): Promise<void> {
  if (auth.users.some(({ name }) => name === user)) return await grantRoles(store, auth, { user, roles });
  if (roles.length === 0)
    throw new InvalidRequestError(
      `user ${user} does not exist yet: specify its permissions (funkctl: --permission or --role)`,
    );
  await addUser(store, auth, { user, roles, passwordHash: '' });
}

/** Deletes a token, unless another request has already done so. */
async function revoke(store: StoreAccess, id: string): Promise<void> {
  await changeAuth(store, { kind: 'deleteToken', id }).catch((error: unknown) => {
    if (!(error instanceof RefusedError)) throw error;
  });
}

/**
 * Returns the last certificate in the node's chain, which is where a client that holds a token expects to find the CA.
 */
function caOf({ material }: TlsIdentity): string {
  const chain = material.certificate.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [];
  return chain.at(-1) ?? '';
}

function toTokenMessage({ id, use, endsAt, isForOneUse }: AccessToken, now: number): Token {
  return {
    id,
    nodeRole: use.kind === 'join' ? use.role : '',
    user: use.kind === 'login' ? use.user : '',
    endsInMs: Math.max(0, endsAt - now),
    isForOneUse,
  };
}
