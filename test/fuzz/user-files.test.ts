/**
 * Tests that edge-case settings and object files are either applied exactly or rejected with a message, during parsing,
 * at startup and on reload.
 */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { mkdtempSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'node:test';
import { parse } from 'yaml';
import { SPELLINGS } from '../../cmd/funknode/arguments.ts';
import { configText } from '../../cmd/funknode/commands/config.ts';
import { readObjects } from '../../cmd/funknode/object-files.ts';
import { ConfigError } from '../../src/config/node-config.ts';
import { loadTestSettings } from '../config/given-settings.ts';
import { freshClusterName, Scratch } from '../e2e/support/node-process.ts';
import {
  awkwardObjects,
  awkwardPath,
  awkwardSettings,
  encoded,
  PATH_OPTIONS,
  quoted,
  validValue,
} from './awkward-files.ts';
import { AwkwardValues, fuzzSeeds } from './awkward-values.ts';

const FILES_PER_SEED = 100;
const RELOADS_PER_SEED = 30;
const KEYRING = JSON.stringify([Buffer.alloc(32, 1).toString('base64')]);

it('a settings file yields a configuration or a list of problems', () => {
  // These settings are only printed, so they can include any option.
  const names = [...SPELLINGS.keys(), 'cluster', '<<', '__proto__'];
  for (const seed of fuzzSeeds([1, 2, 3])) {
    const values = new AwkwardValues(seed);
    const outcomes = new Set<string>();
    for (let count = 0; count < FILES_PER_SEED; count++) {
      const text = awkwardSettings(values, names);
      try {
        JSON.parse(configText(loadTestSettings({ yaml: encoded(values, text) }), true));
        outcomes.add('used');
      } catch (error) {
        assert.ok(error instanceof ConfigError, `seed ${seed}: ${(error as Error).stack}\n${text.slice(0, 1_000)}`);
        outcomes.add('refused');
      }
    }
    assert.equal(outcomes.size, 2, `seed ${seed}`);
  }
});

it('an object keeps its exact meaning, and a corrupt one yields JSON or an error', async () => {
  await using scratch = new Scratch();
  const path = join(scratch.directory, 'objects.yaml');
  for (const seed of fuzzSeeds([1, 2])) {
    const values = new AwkwardValues(seed);
    for (let count = 0; count < FILES_PER_SEED; count++) {
      const { yaml, meaning } = validValue(values);
      writeFileSync(path, encoded(values, `name: valid\nvalue: ${yaml}\n`));
      const json = readObjects([path], { say: () => undefined }).get('valid') ?? '';
      // JSON is valid YAML, and this parser preserves large integers.
      const stored = parse(json, { intAsBigInt: true, mapAsMap: true }) as Map<string, unknown> | null;
      assert.deepEqual(stored?.get('value'), meaning, `seed ${seed}: ${yaml}`);

      writeFileSync(path, encoded(values, awkwardObjects(values)));
      const levels: string[] = [];
      const found = readObjects([path], { say: (level) => void levels.push(level) });
      for (const text of found.values()) JSON.parse(text);
      assert.ok(found.size > 0 || levels.includes('error'), `seed ${seed}: the file was ignored silently`);
    }
  }
});

it('a node starts, or exits with 78 and a message', async () => {
  for (const seed of fuzzSeeds([1, 2, 3, 4, 5, 6, 7, 8, 1023])) {
    const values = new AwkwardValues(seed);
    await using scratch = new Scratch();
    const file = (name: string): string => join(scratch.directory, name);
    const lines = new Map([
      ['data-dir', file('data')],
      ['initial-object-config-files', file('objects.yaml')],
    ]);
    const hasAwkwardPath = values.chance(0.5);
    if (hasAwkwardPath) lines.set(values.pick(PATH_OPTIONS), awkwardPath(values, mkdtempSync(file('paths-'))));
    const caFile = lines.get('ca-file');
    if (caFile !== undefined) lines.set('cert-file', caFile).set('key-file', caFile).set('encrypt', 'A'.repeat(32));
    const paths = [...lines].map(([name, path]) => `${name}: ${quoted(path)}\n`).join('');
    const text = paths + (hasAwkwardPath ? '' : awkwardSettings(values));
    writeFileSync(file('node.yaml'), encoded(values, text));
    writeFileSync(file('objects.yaml'), encoded(values, `${awkwardObjects(values)}...\n`));
    const args = ['--bootstrap', '--log-level', 'info', '--config', file('node.yaml')];
    const env = { XDG_CONFIG_HOME: file('config') };
    const node = scratch.start({ id: 'n1', cluster: freshClusterName(), dataDir: null, args, env });
    const hasStarted = await node
      .waitFor('a leader', ({ event }) => event === 'leaderChanged')
      .then(
        () => true,
        (error: unknown) => (node.isRunning ? assert.fail(`seed ${seed}: ${String(error)}\n${text}`) : false),
      );
    node.signal('SIGTERM');
    const { code } = await node.ended;
    const story = `seed ${seed}:\n${text.slice(0, 2_000)}\n${node.output.slice(-2_000)}`;
    assert.equal(code, hasStarted ? 0 : 78, story);
    assert.doesNotMatch(node.output, /internalError|\n {4}at /, story);
  }
});

it('a reload accepts or rejects a file, and the node counts each rejection', async () => {
  await using scratch = new Scratch();
  const settings = join(scratch.directory, 'node.yaml');
  const keyring = join(scratch.directory, 'keyring.json');
  writeFileSync(settings, 'log-level: info\n');
  writeFileSync(keyring, KEYRING);
  const args = ['--bootstrap', '--config', settings, '--keyring-file', keyring];
  const node = scratch.start({ id: 'n1', cluster: freshClusterName(), args });
  await node.waitForState('Operational');
  const client = await node.client();
  const options = { timeoutMs: 60_000 };
  let refusals = 0;
  for (const seed of fuzzSeeds([1, 2])) {
    const values = new AwkwardValues(seed);
    for (let count = 0; count < RELOADS_PER_SEED; count++) {
      writeFileSync(settings, values.chance(0.9) ? encoded(values, awkwardSettings(values)) : values.bytes());
      writeFileSync(keyring, encoded(values, values.chance(0.9) ? KEYRING : values.json()));
      const report = await client.operations
        .reload('', options)
        .catch((error: unknown) => assert.fail(`seed ${seed}: ${String(error)}`));
      if (report.refused.length > 0) refusals += 1;
    }
    writeFileSync(settings, encoded(values, `x-tags: &tags {seed: ${seed}}\ntag: {<<: *tags}\n`));
    writeFileSync(keyring, KEYRING);
    const { changed, refused } = await client.operations.reload('', options);
    assert.deepEqual([changed.includes(`tag seed=${seed}`), refused], [true, []], `seed ${seed}`);
    node.output = '';
  }
  const metrics = await (await fetch(`http://${await node.endpoint('ep.http')}/metrics`)).text();
  assert.ok(refusals > 0);
  assert.match(metrics, new RegExp(`^funknode_node_reload_failures_total(?:\\{.*\\})? ${refusals}$`, 'm'));
  assert.doesNotMatch(metrics, /^funknode_node_internal_errors_total\S* [1-9]/m);
});
