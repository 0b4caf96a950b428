/** Sets up TLS for connections to the store, using certificate files or a credential. */
import { createSecureContext } from 'node:tls';
import * as grpc from '@grpc/grpc-js';
import { InvalidArgumentError } from '../../base/arguments.ts';
import type { ClusterCredentials } from '../../client/client-options.ts';
import { CurrentCredentials } from '../../client/current-credentials.ts';
import { type ClusterTls, clusterTls } from '../../io/tls/secure-options.ts';
import { EtcdCertificates } from '../../io/etcd-client/etcd-certificates.ts';
import type { Logger } from '../../model/ports/logger.ts';
import { errorMessage } from '../../model/text/error-text.ts';
import { renewalNodes } from './renewal-nodes.ts';
import { callGuarded } from '../failure-reports.ts';
import type { StoreAddress } from './store-address.ts';

/**
 * How often to check whether the credential has been renewed. The check runs only while
 * requests are being sent.
 */
const CHECK_EVERY_MS = 100;

export const NO_LOG: Logger = { log: () => undefined, child: () => NO_LOG };

export interface StoreTls {
  /** Returns the credentials for new connections. The same object is returned until the certificates change. */
  credentials(): grpc.ChannelCredentials;
  close(): void;
}

/** Rejects with an `InvalidArgumentError` if the certificates cannot be used. */
export async function openStoreTls(source: StoreAddress): Promise<StoreTls> {
  const { endpoints, credentials } = source;
  if (!endpoints.some((endpoint) => endpoint.startsWith('https:'))) {
    const insecure = grpc.credentials.createInsecure();
    return { credentials: () => insecure, close: () => undefined };
  }
  try {
    if (credentials !== undefined && credentials.authorities.length > 0)
      return createRenewingTls(credentials, endpoints);
    return await fromFiles(source);
  } catch (error) {
    const what = credentials === undefined ? 'certificate files' : 'credentials';
    const why = errorMessage(error);
    throw new InvalidArgumentError(`the ${what} cannot be used: ${why}`, { cause: error });
  }
}

async function fromFiles(source: StoreAddress): Promise<StoreTls> {
  const onReloadFailed = (): void => callGuarded('onReloadFailed', () => source.onReloadFailed?.());
  const certificates = await EtcdCertificates.open({ ...source, onReloadFailed }, NO_LOG);
  let { credentials } = certificates;
  certificates.onChange = (changed) => {
    credentials = changed;
  };
  return { credentials: () => credentials, close: () => certificates[Symbol.dispose]() };
}

/** A user's credential is reloaded when its file changes, and is renewed until the result is closed. */
function createRenewingTls(given: ClusterCredentials, urls: readonly string[]): StoreTls {
  const followed = new CurrentCredentials(given);
  // This throws if the credential is unusable, so it comes before the renewal's timer is started.
  const { credentials } = createPolledTls(() => clusterTls(followed.value ?? given));
  const renewing = new CurrentCredentials(given, {
    nodes: (isCanceled) => renewalNodes(followed.value ?? given, urls, credentials(), isCanceled),
  });
  renewing.onUse();
  return { credentials, close: () => renewing.close() };
}

/** Polls `read` for new TLS settings. If it returns undefined, the previous settings remain in use. */
function createPolledTls(read: () => ClusterTls | undefined): StoreTls {
  let channel = grpc.credentials.createInsecure();
  let loaded = '';
  let checkAt = 0;
  const credentials = (): grpc.ChannelCredentials => {
    if (performance.now() < checkAt) return channel;
    checkAt = performance.now() + CHECK_EVERY_MS;
    const tls = read();
    if (tls === undefined) return channel;
    const { servername: _, checkServerIdentity, ...context } = tls;
    const content = JSON.stringify(context);
    if (content === loaded) return channel;
    channel = grpc.credentials.createFromSecureContext(createSecureContext(context), {
      ...(checkServerIdentity && { checkServerIdentity }),
    });
    loaded = content;
    return channel;
  };
  credentials();
  return { credentials, close: () => undefined };
}
