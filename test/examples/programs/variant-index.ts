/**
 * Replaces `funknode`. If the cell is secured, a node creates or joins a secured cluster. If the cell is remote, it
 * joins a running cluster as a non-voter.
 */
import assert from 'node:assert/strict';
import * as real from 'funknode';
import { connectManagement } from 'funknode/client';
import { clientOptions, IS_EMBEDDED, IS_SECURED } from './variant.ts';

export * from 'funknode';

/** The join token, issued by the running cluster or by the example's first node. */
let token: string | undefined = process.env['EXAMPLE_TOKEN'];

export class FunkNode extends real.FunkNode {
  readonly #issuesToken: boolean;
  #hasStopped = false;

  constructor(options: real.NodeOptions = {}, hooks?: real.FunkNodeHooks) {
    const security: real.NodeOptions = token === undefined ? { secure: true } : { token };
    // The running cluster is on another address, and has the default name.
    const network = options.zeroconf === true && { clusterName: undefined, interface: undefined };
    super({ ...options, ...network, ...(IS_SECURED && security), ...(!IS_EMBEDDED && { role: 'non-voter' }) }, hooks);
    this.#issuesToken = IS_SECURED && options.bootstrap === true;
  }

  override async start(): Promise<void> {
    await super.start();
    if (!this.#issuesToken) return;
    await this.ready();
    const management = this.view().endpoints.get('ep.clusterfunk.management');
    assert.ok(management !== undefined);
    const client = await connectManagement(real.formatEndpoint(management), clientOptions());
    ({ token } = await client.createToken({ nodeRole: 'voter' }));
    client.close();
  }

  override stop(): Promise<void> {
    // `await using` stops a node again, and a stopped node has no certificate.
    if (!this.#hasStopped)
      assert.equal(this.tls !== undefined, IS_SECURED, 'the node is secured exactly if the cell is');
    this.#hasStopped = true;
    return super.stop();
  }
}
