/** In-process nodes that share the default data directories of one cluster name. */
import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { KvClient, sendThroughHandle } from '../../../src/api/kv/kv-client.ts';
import { type NodeOptions, resolveNodeConfig } from '../../../src/config/node-config.ts';
import type { NodeView } from '../../../src/model/node/node-view.ts';
import type { Logger } from '../../../src/model/ports/logger.ts';
import { LocalNode } from '../../../src/node/local-node.ts';
import { E2E_TIMEOUT_MS, freshClusterName } from '../../e2e/support/node-process.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { until } from '../../support/until.ts';

export class Machine implements AsyncDisposable {
  readonly clusterName: string = freshClusterName();
  readonly #lines: string[] = [];
  readonly #logged: EventEmitter = new EventEmitter();
  readonly #dataRoot: string = tempDir('stand-ins');
  readonly #nodes: LocalNode[] = [];

  /** Returns the path of a default data directory. */
  slot(number: number): string {
    return join(this.#dataRoot, 'funknode', this.clusterName, String(number));
  }

  async start(options: NodeOptions = {}): Promise<LocalNode> {
    const config = resolveNodeConfig({
      clusterName: this.clusterName,
      interface: '127.0.0.1',
      zeroconf: true,
      ...options,
    });
    const logger: Logger = {
      log: (_level, event, { text }) => {
        this.#lines.push(`${event}: ${String(text)}`);
        this.#logged.emit('line');
      },
      child: () => logger,
    };
    const node = new LocalNode({ ...config, dataRoot: this.#dataRoot }, { logger, onEvent: () => undefined });
    this.#nodes.push(node);
    await node.start();
    return node;
  }

  /** Starts two more nodes with `options`, and waits until they and `first` are all voters. */
  async addTwo(first: LocalNode, options: NodeOptions = {}): Promise<[LocalNode, LocalNode]> {
    await hasVoters(first, 1);
    const others: [LocalNode, LocalNode] = [await this.start(options), await this.start(options)];
    for (const node of [first, ...others]) await hasVoters(node, 3);
    return others;
  }

  async logs(pattern: RegExp): Promise<void> {
    const signal = AbortSignal.timeout(E2E_TIMEOUT_MS);
    while (!this.#lines.some((line) => pattern.test(line)))
      await once(this.#logged, 'line', { signal }).catch(() =>
        assert.fail(`no ${pattern} in:\n${this.#lines.join('\n')}`),
      );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#nodes.map((node) => node.halt()));
    rmSync(this.#dataRoot, { recursive: true, force: true });
  }
}

export function viewOf(node: LocalNode): NodeView {
  return node.handle?.view() ?? assert.fail('the node runs');
}

export function directoryOf(node: LocalNode): string {
  return node.dataDir ?? assert.fail('the node has a directory');
}

export function kvOf(node: LocalNode): KvClient {
  return new KvClient(sendThroughHandle(() => node.handle ?? assert.fail('the node runs')));
}

export function hasVoters(node: LocalNode, count: number): Promise<void> {
  const check = (): string | true => {
    const { state, configuration, waiting } = viewOf(node);
    const isReached = configuration.voters.length === count && configuration.votersOutgoing.length === 0;
    return (state === 'Operational' && isReached) || JSON.stringify({ state, configuration, waiting });
  };
  return until(`${count} voters`, check, E2E_TIMEOUT_MS);
}
