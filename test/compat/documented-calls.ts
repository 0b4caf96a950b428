/**
 * Runs a program that makes the calls shown in the README and manual of released versions, in a project that has the
 * build installed as a dependency.
 */
import { copyFileSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Build } from './build.ts';
import { Findings } from './findings.ts';
import { run, scratchFolder } from './program-runs.ts';

const PROGRAM: string = fileURLToPath(new URL('programs/documented-calls.js', import.meta.url));
const PACKAGES = ['@grpc/grpc-js', '@grpc/proto-loader'];

export async function checkDocumentedCalls({ root }: Build): Promise<Findings> {
  const findings = new Findings('documented calls');
  const project = scratchFolder();
  const modules = join(project, 'node_modules');
  for (const name of PACKAGES) {
    mkdirSync(dirname(join(modules, name)), { recursive: true });
    symlinkSync(join(root, 'node_modules', name), join(modules, name));
  }
  symlinkSync(root, join(modules, 'funknode'));
  writeFileSync(join(project, 'package.json'), '{ "type": "module" }');
  copyFileSync(PROGRAM, join(project, 'documented-calls.js'));
  const { code, out, err } = await run(join(project, 'documented-calls.js'), []);
  const last = out.trim().split('\n').at(-1) ?? '';
  const why = err.split('\n').find((line) => /^\w*Error/u.test(line)) ?? err;
  findings.checked += out.split('\n').length - 1;
  if (code !== 0 || last !== 'done') findings.fail(`after "${last}"`, 'that it goes on', `exit code ${code}: ${why}`);
  return findings;
}
