/** A plain or secured cluster of processes. `TESTED_BUILD` selects a release or an installed package to run. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { type Build, openBuild } from '../../compat/build.ts';
import { SpawnedProcess } from '../../support/spawned-process.ts';
import { tempDir } from '../../support/temp-dir.ts';
import type { Ended } from '../../tools/hosted-program.ts';
import { ROOT } from '../../tools/source-tree.ts';
import { E2E_TIMEOUT_MS, freshClusterName } from './node-process.ts';

export const BUILD: Build = openBuild(process.env['TESTED_BUILD'] ?? ROOT);

export interface BuiltNode {
  readonly process: SpawnedProcess;
  readonly gossip: string;
  readonly management: string;
}

export class BuiltCluster implements AsyncDisposable {
  readonly name: string = freshClusterName();
  readonly directory: string = tempDir('built');
  readonly env: NodeJS.ProcessEnv = {
    PATH: process.env['PATH'],
    HOME: this.directory,
    XDG_CONFIG_HOME: this.directory,
  };
  readonly credentialFile: string = join(this.directory, 'funkctl', `${this.name}.json`);
  /** The join token, if the cluster is secured. */
  token: string | undefined;
  readonly #processes: SpawnedProcess[] = [];

  /** Starts the first node, `n1`. `wrap` is a command that enters a network namespace. */
  async create(secure: boolean, args: readonly string[], wrap: readonly string[] = []): Promise<BuiltNode> {
    const node = await this.start('n1', ['--bootstrap', ...(secure ? ['--secure'] : []), ...args], wrap);
    if (!secure) return node;
    await logged(node, 'the cluster is secured');
    const { out, err } = await this.funkctl(['-e', node.management, 'token', 'create'], wrap);
    this.token = /fnk1-\S+/.exec(out)?.[0];
    assert.ok(this.token, err);
    return node;
  }

  /** Resolves when the node is Operational. Outside a namespace, it uses the loopback interface. */
  async start(id: string, args: readonly string[], wrap: readonly string[] = []): Promise<BuiltNode> {
    const own = ['--node-id', id, '--cluster-name', this.name, '--data-dir', join(this.directory, id)];
    if (wrap.length === 0) own.push('--interface', '127.0.0.1');
    if (this.token !== undefined && id !== 'n1') own.push('--token', this.token);
    const spawned = this.#spawn(wrap, [BUILD.funknode, '--log-format', 'json', ...own, ...args], id);
    this.#processes.push(spawned);
    const endpoint = (tag: string): Promise<string> =>
      spawned.waitUntil(
        tag,
        () => new RegExp(`"event":"started".*"${tag}":"(.*?)"`).exec(spawned.output)?.[1],
        E2E_TIMEOUT_MS,
      );
    const node = {
      process: spawned,
      gossip: await endpoint('ep.serf'),
      management: await endpoint('ep.clusterfunk.management'),
    };
    await logged(node, '"to":"Operational"');
    return node;
  }

  async funkctl(args: readonly string[], wrap: readonly string[] = []): Promise<Ended> {
    const spawned = this.#spawn(wrap, [BUILD.funkctl, ...args], 'funkctl');
    const { code } = await spawned.ended;
    return { code, out: spawned.out, err: spawned.err };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#processes.map((each) => each[Symbol.asyncDispose]()));
  }

  #spawn(wrap: readonly string[], args: readonly string[], name: string): SpawnedProcess {
    const [command = '', ...rest] = [...wrap, process.execPath, ...args];
    return new SpawnedProcess(command, rest, { name, env: this.env });
  }
}

export async function stop(node: BuiltNode, signal: 'SIGTERM' | 'SIGKILL' = 'SIGTERM'): Promise<void> {
  node.process.signal(signal);
  await node.process.ended;
}

async function logged({ process: spawned }: BuiltNode, text: string): Promise<void> {
  await spawned.waitUntil(text, () => spawned.output.includes(text) || undefined, E2E_TIMEOUT_MS);
}
