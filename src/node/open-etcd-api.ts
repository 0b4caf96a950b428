/** Starts the server for etcd clients on all of its addresses. */
import { lookup } from 'node:dns/promises';
import { present } from '../base/assert.ts';
import type { NodeConfig } from '../config/node-config.ts';
import { effectiveRequestBytesMax } from '../config/options/client.ts';
import { tls12Ciphers } from '../config/options/etcd-tls.ts';
import { bindAny } from '../io/transport/bind.ts';
import { type Endpoint, parseEndpoint } from '../model/endpoint.ts';
import { machineNames } from '../io/platform/machine-names.ts';
import { EtcdServer, type EtcdServerOptions } from '../servers/etcd-api/etcd-server.ts';

type Dependencies = Omit<
  EtcdServerOptions,
  'endpoint' | 'ownNames' | 'requestBytesMax' | 'progressIntervalMs' | 'clientPort'
>;

/** Adds a function that closes the server to `closers`, even if an additional address cannot be bound. */
export async function openEtcdApi(
  config: NodeConfig,
  dependencies: Dependencies,
  closers: (() => Promise<void>)[],
): Promise<EtcdServer> {
  const options = {
    ...dependencies,
    isOpen: config.endpoints.client.isOpen,
    ownNames: [...config.consoleName, ...machineNames()],
    requestBytesMax: effectiveRequestBytesMax(config),
    txnPartsMax: config.maxTxnOps,
    progressIntervalMs: config.watchProgressNotifyInterval,
    clientPort: { tls12Ciphers: tls12Ciphers(config), requiresCertificate: config.clientCertAuth },
  };
  const server = await bindAny('client-endpoint', config.endpoints.client, (endpoint) =>
    EtcdServer.listen({ ...options, endpoint }),
  );
  closers.push(() => server.close());
  // The machine's own name stands for the interface's address, which a list of URLs may also contain.
  for (const bind of config.extraClientEndpoints)
    if (!(await isSameAddress(bind, config.endpoints.client.bind)))
      await bindAny('extra-client-endpoints', { bind, isPortSet: true }, (at) => server.listenAlso(at));
  for (const url of config.listenMetricsUrls) {
    const [scheme, address = ''] = url.split('://');
    const bind = present(parseEndpoint(address), 'a metrics URL must have been validated');
    await bindAny('listen-metrics-urls', { bind, isPortSet: true }, (at) =>
      server.listenForMonitoring(at, scheme === 'https'),
    );
  }
  return server;
}

/** A name that cannot be resolved is reported when it is bound. */
async function isSameAddress(extra: Endpoint, main: Endpoint): Promise<boolean> {
  if (extra.port !== main.port || extra.port === 0) return false;
  return extra.host === main.host || (await lookup(extra.host).catch(() => undefined))?.address === main.host;
}
