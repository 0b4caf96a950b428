import { type Endpoint, isWildcard } from '../endpoint.ts';

/** The part of a node's settings that describes where one of its servers listens. */
export interface ListenSettings<Name extends string> {
  readonly advertisedHost?: string | undefined;
  readonly interface: { readonly address: string };
  readonly endpoints: Readonly<Record<Name, { readonly bind: Endpoint; readonly advertise: Endpoint }>>;
}

/**
 * Returns the address at which the node's own machine reaches one of its published endpoints. Many NATs do not forward
 * a connection back to the machine that it came from.
 */
export function localEndpoint<Name extends string>(
  config: ListenSettings<Name>,
  name: Name,
  published: Endpoint,
): Endpoint {
  const { bind, advertise } = config.endpoints[name];
  const port = advertise.port === 0 ? published.port : bind.port;
  if (config.advertisedHost === undefined || port === 0) return published;
  return { host: isWildcard(bind.host) ? config.interface.address : bind.host, port };
}
