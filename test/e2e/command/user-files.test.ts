/**
 * Tests the files that users pass to the programs (objects, tokens, passwords, credentials and certificates), including
 * files in the encoding that PowerShell uses.
 */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, rmdirSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'node:test';
import { runProgram, skipWithout } from '../../peers/peer.ts';
import { until } from '../../support/until.ts';
import { HostedProgram } from '../../tools/hosted-program.ts';
import { FUNKCTL, freshClusterName, E2E_TIMEOUT_MS, Scratch } from '../support/node-process.ts';

const { FUNKCTL_ENDPOINT: _, ...INHERITED } = process.env;
const funkctl = new HostedProgram(FUNKCTL, INHERITED);

function utf16(text: string): Buffer {
  return Buffer.from(`\ufeff${text.replaceAll('\n', '\r\n')}`, 'utf16le');
}

it('tokens, passwords, credentials and certificates may be in UTF-16', { skip: skipWithout('etcdctl') }, async () => {
  await using scratch = new Scratch();
  const cluster = freshClusterName();
  const path = (name: string): string => join(scratch.directory, name);
  const saved = (file: string, text: string = readFileSync(file, 'utf8')): string => {
    writeFileSync(file, utf16(text));
    return file;
  };
  const admin = { XDG_CONFIG_HOME: path('admin') };
  const first = scratch.start({ id: 'n1', cluster, env: admin, args: ['--secure'] });
  const secured = await first.waitFor('secured', ({ event, fields }) => event === 'secured' && 'credential' in fields);
  const endpoint = ['--endpoint', await first.endpoint('ep.clusterfunk.management')];
  const run = async (env: typeof admin, ...words: string[]): Promise<string> => {
    const { code, out, err } = await funkctl.run([...endpoint, ...words], env);
    assert.equal(code, 0, err);
    return out;
  };
  const piped = (env: typeof admin, input: string, ...words: string[]): void => {
    const options = { env: { ...INHERITED, ...env }, input: utf16(input), encoding: 'utf8' } as const;
    const { status, stderr } = spawnSync(process.execPath, [FUNKCTL, ...endpoint, ...words], options);
    assert.equal(status, 0, stderr);
  };

  const token = saved(path('token'), await run(admin, 'token', 'create'));
  const second = scratch.start({
    id: 'n2',
    cluster,
    args: ['--join', await first.endpoint('ep.serf'), '--token', token],
  });
  await second.waitForState('Operational');

  saved(String(secured.fields['credential']));
  const forAnn = await run(admin, 'token', 'create', 'ann', '--permission', 'admin');
  assert.match(
    await run({ XDG_CONFIG_HOME: path('a') }, 'login', '--token', saved(path('ann'), forAnn)),
    /Logged in to cluster .+ as ann/,
  );
  piped({ XDG_CONFIG_HOME: path('b') }, forAnn, 'login');

  piped(admin, 'pässword\n', 'user', 'password', 'ann');
  await run(admin, 'certificate', path('certs'));
  const etcd = ['--endpoints', `https://${await first.endpoint('ep.client')}`, '--cacert', path('certs/ca.crt')];
  const timeouts = ['--dial-timeout=30s', '--command-timeout=30s'];
  assert.match(await runProgram('etcdctl', [...etcd, ...timeouts, '--user', 'ann:pässword', 'put', 'a', 'b']), /OK/);

  const files = { '--ca-file': 'ca.crt', '--cert-file': 'tls.crt', '--key-file': 'tls.key' };
  const words = Object.entries(files).flatMap(([option, name]) => [option, saved(path(`certs/${name}`))]);
  assert.match(await run({ XDG_CONFIG_HOME: path('c') }, ...words, 'whoami'), /User: +root/);
});

it('objects are stored exactly, and a rejected object blocks neither the others nor the dump', async () => {
  await using scratch = new Scratch();
  const file = join(scratch.directory, 'objects.yaml');
  const documents = [
    'kind: Nameless\nhost: a',
    `name: oversized\nbody: ${'x'.repeat(5 << 20)}`,
    'name: dangling\nport: *port',
    'name: exact\nid: 9007199254740993\nbase: &base {a: 1}\nmerged: {<<: *base, b: 2}',
  ];
  writeFileSync(file, documents.join('\n---\n'));
  const dump = join(scratch.directory, 'running_objects.json');
  // A directory at this path makes the first dumps fail.
  mkdirSync(dump);
  const objects = [
    '--initial-object-config-files',
    file,
    '--objects-dump-interval',
    '1s',
    '--home-dir',
    scratch.directory,
  ];
  const node = scratch.start({ id: 'n1', cluster: freshClusterName(), args: ['--bootstrap', ...objects] });
  for (const text of [
    /at 1:1 has none/,
    /objects\.yaml:8:7: this YAML alias/,
    /failed to create object oversized/,
    /failed to write/,
  ])
    await node.waitFor(String(text), ({ fields }) => text.test(String(fields['msg'])));
  rmdirSync(dump);
  await until('the dump', () => existsSync(dump) || 'missing', E2E_TIMEOUT_MS);
  assert.equal(statSync(dump).mode & 0o077, 0);
  assert.deepEqual(JSON.parse(readFileSync(dump, 'utf8')), {
    exact: '{"name":"exact","id":9007199254740993,"base":{"a":1},"merged":{"a":1,"b":2}}',
  });
});
