/** Finds out which cluster an etcd server belongs to, without changing anything in it. */
import type { Client } from '@grpc/grpc-js';
import { NO_CLUSTER } from '../channels/home-cluster.ts';
import type { ServerIdentity } from '../channels/survey.ts';
import { type CallResult, callEtcd, type EtcdPath, type RequestFor, RPC } from './etcd-rpc.ts';

type Probe = { readonly [Path in EtcdPath]: readonly [Path, RequestFor<Path>] }[EtcdPath];

/** It needs no leader, and no permission for any key. */
const MEMBER_LIST: Probe = ['/etcdserverpb.Cluster/MemberList', {}];
/** funknode responds to it before the user has logged in. */
const AUTH_STATUS: Probe = ['/etcdserverpb.Auth/AuthStatus', {}];
/** For proxies and other servers that have no member list of their own. A proxy caches serializable reads. */
const READ: Probe = [RPC.range, { key: Uint8Array.of(0), countOnly: true }];

export interface EtcdLogin {
  readonly token?: string | undefined;
  readonly user?: string | undefined;
  readonly password?: string | undefined;
}

/** Implements `Identify`. Every response has the cluster ID, but servers differ in which requests they allow. */
export async function identifyEtcd(
  client: Client,
  signal: AbortSignal,
  requiresLeader: boolean,
  login: EtcdLogin = {},
): Promise<ServerIdentity> {
  for (const [path, request] of probesFor(login)) {
    signal.throwIfAborted();
    const token = path === RPC.authenticate ? undefined : login.token;
    const result = await new Promise<CallResult<EtcdPath>>((resolve) => {
      const options = { deadline: Number.POSITIVE_INFINITY, token, requiresLeader };
      const call = callEtcd(client, path, request, options, resolve);
      signal.addEventListener('abort', () => call.cancel());
    });
    if (result.kind === 'failed') {
      // etcd reports some authentication errors with the status that it uses for outages.
      if (result.isRefused || result.isUnsupported || result.reason.startsWith('auth:')) continue;
      throw new Error(result.reason);
    }
    const id = result.response.header?.clusterId;
    if (id !== undefined) return { id: id === '0' ? NO_CLUSTER : id };
  }
  return {};
}

function probesFor({ token, user, password = '' }: EtcdLogin): Probe[] {
  if (user === undefined) return [MEMBER_LIST, READ, AUTH_STATUS];
  const first = token === undefined ? [AUTH_STATUS, MEMBER_LIST] : [MEMBER_LIST, AUTH_STATUS];
  return [...first, [RPC.authenticate, { name: user, password }]];
}
