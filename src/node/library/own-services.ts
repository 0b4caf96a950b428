/** Remembers the endpoints that an application has published, so that they follow the node to another address. */
import { publishedHost } from '../../config/advertised-address.ts';
import type { NodeConfig } from '../../config/node-config.ts';
import { formatEndpoint, type ServiceEndpoint } from '../../model/endpoint.ts';

type TagChanges = ReadonlyMap<string, string | undefined>;

export class OwnServices {
  readonly #endpoints: Map<string, ServiceEndpoint> = new Map();
  readonly #setTags: (tags: TagChanges) => Promise<void>;

  constructor(setTags: (tags: TagChanges) => Promise<void>) {
    this.#setTags = setTags;
  }

  /** Records an endpoint for `publishAll`, or forgets it. */
  remember(tag: string, endpoint: ServiceEndpoint | undefined): void {
    if (endpoint === undefined) this.#endpoints.delete(tag);
    else this.#endpoints.set(tag, { host: endpoint.host, port: endpoint.port });
  }

  async publish(tag: string, { host, port }: ServiceEndpoint, config: NodeConfig): Promise<void> {
    const before = this.#endpoints.get(tag);
    const endpoint = { host, port };
    // Record it first, because the node may move before the call completes.
    this.#endpoints.set(tag, endpoint);
    try {
      await this.#setTags(new Map([[tag, tagValue(endpoint, config)]]));
    } catch (error) {
      if (this.#endpoints.get(tag) !== endpoint) throw error;
      if (before === undefined) this.#endpoints.delete(tag);
      else this.#endpoints.set(tag, before);
      throw error;
    }
  }

  /** Sets tags to literal values, which do not follow the node. */
  async setTags(tags: TagChanges): Promise<void> {
    for (const tag of tags.keys()) this.#endpoints.delete(tag);
    await this.#setTags(tags);
  }

  async move(from: NodeConfig, to: NodeConfig): Promise<void> {
    for (const [tag, { host, port }] of this.#endpoints)
      if (host === from.interface.address) this.#endpoints.set(tag, { host: to.interface.address, port });
    await this.publishAll(to);
  }

  async publishAll(config: NodeConfig): Promise<void> {
    if (this.#endpoints.size > 0)
      await this.#setTags(new Map([...this.#endpoints].map(([tag, endpoint]) => [tag, tagValue(endpoint, config)])));
  }
}

function tagValue({ host, port }: ServiceEndpoint, config: NodeConfig): string {
  return formatEndpoint({ host: publishedHost(config, host), port });
}
