/** Runs the compiled programs in `examples/` as a reader would, in separate processes on the loopback interface. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { filter, firstValueFrom } from 'rxjs';
import { FunkNode, formatEndpoint } from '../../src/index.ts';
import { SpawnedProcess } from '../support/spawned-process.ts';

const ENDS_WITHIN_MS = 300_000;

class Program extends SpawnedProcess {
  constructor(name: string, args: readonly string[] = []) {
    const path = fileURLToPath(new URL(`../../examples/${name}.js`, import.meta.url));
    super(process.execPath, [path, ...args]);
  }

  /** Resolves when `text` has been printed, and rejects if the program exits first. */
  async printed(text: string): Promise<void> {
    await this.waitUntil(text, () => this.out.includes(text) || undefined, ENDS_WITHIN_MS);
  }
}

describe('examples', { timeout: ENDS_WITHIN_MS }, () => {
  it('embed: two nodes in one process share the shards, and one continues alone', async () => {
    await using program = new Program('embed');
    const { code } = await program.ended;
    const report = `${program.out}\n${program.err}`;
    assert.equal(code, 0, report);
    assert.equal(program.err, '', report);
    const lines = program.out.trimEnd().split('\n');
    assert.ok(lines.includes('a: Operational'), report);
    assert.match(program.out, /^a: serving shard 4711 with fencing token \d+$/m);
    assert.match(program.out, /^a: shard map \d+: a 5000, b 5000$/m);
    assert.ok(lines.includes('b: ep.shop on a is at 127.0.0.1:8080'), report);
    assert.ok(lines.includes('a: Stopping'), report);
    // The last line about the shard comes from its new owner, with a new token.
    const tokens = [...program.out.matchAll(/^(\w): serving shard 4711 with fencing token (\d+)$/gm)];
    assert.equal(tokens.at(-1)?.[1], 'b', report);
    assert.ok(lines.includes('a: releasing 5000 shards'), report);
    assert.ok(lines.includes('done'), report);
  });

  it('hand-over: counters move with their shards, and no count is lost', async () => {
    await using program = new Program('hand-over');
    const { code } = await program.ended;
    const report = `${program.out}\n${program.err}`;
    assert.deepEqual([code, program.err], [0, ''], report);
    const counted = [...program.out.matchAll(/^counters: (.*)$/gm)].map((match) => match[1]);
    assert.deepEqual(
      [counted[0], counted[2]],
      ['a=1 a=1 a=1 a=1 a=1 a=1 a=1 a=1', 'b=3 b=3 b=3 b=3 b=3 b=3 b=3 b=3'],
      report,
    );
    assert.match(counted[1] ?? '', /^(?:[ab]=2 ?){8}$/, report);
    assert.match(program.out, /^a: releasing 4 shards to b$/m);
    assert.match(
      program.out,
      /^b: acquired 4 shards with fencing token \d+, 4 of them with state from the previous owner$/m,
    );
  });

  it('routing: any node accepts any request, and the owner responds', async () => {
    await using program = new Program('routing');
    const { code } = await program.ended;
    const report = `${program.out}\n${program.err}`;
    assert.equal(code, 0, report);
    assert.equal(program.err, '', report);
    const answers = [
      ...program.out.matchAll(/^via (\w): 200 owner: (\w), name: \w+, count: \d+, fencing token: \d+$/gm),
    ];
    assert.equal(answers.length, 16, report);
    const byOwner = (through: string, at: number): string[] =>
      answers.slice(at, at + 4).map(([, entered, owner]) => (entered === through ? (owner as string) : 'nobody'));
    assert.deepEqual(byOwner('a', 0), ['a', 'a', 'a', 'a'], report);
    assert.deepEqual(byOwner('a', 4), byOwner('b', 8), report);
    assert.ok(byOwner('a', 4).includes('b'), report);
    assert.deepEqual(byOwner('b', 12), ['b', 'b', 'b', 'b'], report);
  });

  it('client: prints the cluster state and every change, until Ctrl-C or until the node stops', async () => {
    await using node = new FunkNode({
      clusterName: `watched-${process.pid}`,
      nodeId: 'watched',
      interface: '127.0.0.1',
      inMemory: true,
      bootstrap: true,
    });
    await node.start();
    await firstValueFrom(node.streams.states.pipe(filter((state) => state === 'Operational')));
    const management = node.view().endpoints.get('ep.clusterfunk.management');
    assert.ok(management !== undefined);

    await using patient = new Program('client', [formatEndpoint(management)]);
    await using brief = new Program('client', [formatEndpoint(management)]);
    for (const program of [patient, brief]) {
      await program.printed('synced:');
      await program.printed('watched 10000');
    }
    assert.match(patient.out, /^status: watched is \w+, role: \w+, leader: /m);
    assert.match(patient.out, /^member: watched alive, \w+$/m);

    brief.signal('SIGINT');
    assert.equal(await brief.exitCode(), 0, brief.err);
    await node.stop();
    assert.equal(await patient.exitCode(), 3, patient.out);
    assert.match(patient.err, /^FUNK_UNREACHABLE: .*left gracefully/);
  });

  it('clients: a client watches a service, calls the owner of each key, and continues when a node stops', async () => {
    await using program = new Program('clients');
    const { code } = await program.ended;
    const report = `${program.out}\n${program.err}`;
    assert.equal(code, 0, report);
    assert.equal(program.err, '', report);
    const lines = program.out.trimEnd().split('\n');
    for (const line of ['client: a serves ep.web', 'client: ep.web added on b', 'client: 2 nodes responded'])
      assert.ok(lines.includes(line), report);
    assert.ok(lines.includes('client: 1 node served all requests'), report);
    assert.equal(lines.filter((line) => line.endsWith(' is served by b')).length > 6, true, report);
    assert.equal(lines.at(-1), 'done', report);
  });

  it('client: reports an unreachable node', async () => {
    // Nothing listens on port 9 (discard) on a machine without inetd.
    await using program = new Program('client', ['127.0.0.1:9']);
    assert.equal(await program.exitCode(), 3, program.out);
    assert.match(program.err, /^FUNK_UNREACHABLE: cannot connect to 127\.0\.0\.1:9\n$/);
  });
});
