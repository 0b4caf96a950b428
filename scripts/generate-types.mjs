/**
 * Generates the TypeScript types for every contract in `proto/`, into `src/gen` or a given directory. `npm run gen`
 * runs it, and a test runs it in a temporary directory and compares the output.
 */
import { spawnSync } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { writeDefinitions } from './generate-definitions.mjs';
import { writeEtcdMessages } from './generate-etcd-messages.mjs';

const root = fileURLToPath(new URL('..', import.meta.url));
const generator = join(root, 'node_modules/@grpc/proto-loader/build/bin/proto-loader-gen-types.js');
const outDir = resolve(process.argv[2] ?? join(root, 'src/gen'));

function protoFiles(folder, prefix = '') {
  return readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
    const path = `${prefix}${entry.name}`;
    if (entry.isDirectory()) return protoFiles(join(folder, entry.name), `${path}/`);
    return entry.name.endsWith('.proto') ? [path] : [];
  });
}

// The types of etcd's API come from `writeEtcdMessages`, together with the tables for its codec.
const files = protoFiles(join(root, 'proto'))
  .filter((path) => !path.startsWith('etcd/'))
  .sort();
rmSync(outDir, { recursive: true, force: true });
mkdirSync(outDir, { recursive: true });
// These options match those used at run time (src/api/management/service-definition.ts), so that the types describe
// the actual messages.
const done = spawnSync(
  process.execPath,
  [
    generator,
    '--longs=Number',
    '--enums=String',
    '--defaults',
    '--oneofs',
    '--importFileExtension=.ts',
    `--includeDirs=${join(root, 'proto')}`,
    `--outDir=${outDir}`,
    ...files,
  ],
  { stdio: ['ignore', 'ignore', 'inherit'] },
);
process.exitCode = done.status ?? 1;

// The generator records the absolute path of each contract. Keep only the path within the repository.
for (const entry of readdirSync(outDir, { recursive: true, withFileTypes: true })) {
  if (!entry.isFile()) continue;
  const path = join(entry.parentPath ?? entry.path, entry.name);
  writeFileSync(path, readFileSync(path, 'utf8').replaceAll(root, ''));
}

writeEtcdMessages(join(root, 'proto'), join(outDir, 'etcd-messages.ts'));
writeDefinitions(join(root, 'proto'), outDir);
