/** Runs copies of `programs/operated-tasks.ts` on loopback. */
import { fileURLToPath } from 'node:url';
import type { NodeOptions } from '../../../../src/index.ts';
import { SpawnedProcess } from '../../../support/spawned-process.ts';
import { until } from '../../../support/until.ts';
import type { OperatedSets } from '../../programs/operated-tasks.ts';
import { PACKAGE, ShopProcesses } from '../../support/shop-processes.ts';

const PROGRAM = fileURLToPath(new URL('../../programs/operated-tasks.js', import.meta.url));
const WAIT_MS = 120_000;
/** The time that a busy machine may take to create one stored task. */
const CREATE_MS = 3;

export class OperatedCluster extends ShopProcesses {
  /** The first node must be `n1`. Resolves with the node's management address and the URL of its console. */
  async start(
    id: string,
    sets: OperatedSets,
    extra: NodeOptions = {},
    root: string = PACKAGE,
  ): Promise<{ readonly management: string; readonly url: string }> {
    const args = [PROGRAM, root, JSON.stringify(await this.optionsOf(id, extra)), JSON.stringify(sets)];
    const child = new SpawnedProcess(process.execPath, args, { name: id, env: this.env('root') });
    this.processes.push(child);
    const find = (): RegExpExecArray | undefined => /^ready (\S+) (\S*)\n/m.exec(child.out) ?? undefined;
    const [, management = '', http] = await child.waitUntil(
      'the start',
      find,
      WAIT_MS + CREATE_MS * (sets.checks ?? 0),
    );
    return { management, url: `http://${http}` };
  }

  /** Repeats a command until its output matches. The output of a failure starts with `exit code N: `. */
  async expect(command: string, expected: RegExp, options?: Parameters<ShopProcesses['ctl']>[1]): Promise<string> {
    let output = '';
    const matches = async (): Promise<boolean | string> => {
      output = await this.ctl(command, options).catch((error: Error) => error.message);
      return expected.test(output) || output.slice(0, 3_000) || false;
    };
    await until(`funkctl ${command}`, matches, WAIT_MS);
    return output;
  }
}
