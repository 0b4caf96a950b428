/** Finds the nodes that can renew the recipes' credential. The etcd port, which the recipes use, cannot. */
import type { ChannelCredentials } from '@grpc/grpc-js';
import type { ClusterCredentials } from '../../client/client-options.ts';
import { deadlineIn } from '../../io/deadlines.ts';
import { hostAndPortOf, EtcdConnection } from '../../io/etcd-client/etcd-connection.ts';
import { callEtcd } from '../../io/etcd-client/etcd-rpc.ts';
import { gossipAddressAt } from '../../io/transport/gossip-address.ts';
import { type Endpoint, parseEndpoint } from '../../model/endpoint.ts';

const CALL_TIMEOUT_MS = 5_000;

/**
 * Yields the endpoints of the login, then their ports on the hosts in `urls`, and then the gossip endpoints of the
 * voters, which also issue certificates.
 */
export async function* renewalNodes(
  { endpoints = [] }: ClusterCredentials & { readonly endpoints?: readonly string[] },
  urls: readonly string[],
  credentials: ChannelCredentials,
  isCanceled: () => boolean,
): AsyncGenerator<Endpoint> {
  const listed = toEndpoints(endpoints);
  yield* listed;
  for (const { host } of toEndpoints(urls)) yield* listed.map(({ port }) => ({ host, port }));
  for (const url of urls) {
    const peers = toEndpoints(await listPeerUrls(url, credentials));
    if (isCanceled()) return;
    const found = await Promise.allSettled(peers.map(gossipAddressAt));
    yield* found.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []));
    if (peers.length > 0) return;
  }
}

function toEndpoints(urls: readonly string[]): Endpoint[] {
  return urls.flatMap((url) => parseEndpoint(hostAndPortOf(url)) ?? []);
}

function listPeerUrls(url: string, credentials: ChannelCredentials): Promise<readonly string[]> {
  const client = new EtcdConnection({ url }, credentials);
  const options = { deadline: deadlineIn(CALL_TIMEOUT_MS).getTime() };
  return new Promise((resolve) => {
    callEtcd(client, '/etcdserverpb.Cluster/MemberList', {}, options, (result) => {
      client.close();
      resolve(result.kind === 'response' ? result.response.members.flatMap(({ peerURLs }) => peerURLs) : []);
    });
  });
}
