/**
 * Builds the published package: the code in `dist/bundle`, and the entry points and their types in `dist/lib`. Each
 * `./NAME` entry in the `exports` of package.json is built from `src/NAME.ts`. The code and types are CommonJS, and the
 * ES modules re-export them, so a process has only one copy of each class.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join, posix } from 'node:path';
import { bundleCode } from './bundle-code.mjs';
import { bundleTypes } from './bundle-types.mjs';
import { thirdPartyNotices } from './third-party-notices.mjs';

const ESM_BUNDLE_SUPPORT = {
  'has-require.cjs': `try {
  module.exports = require('node:path') !== undefined;
} catch {
  module.exports = false;
}
`,
  'provide-require.mjs': `// In an ES module bundle, esbuild lets CommonJS code load Node's own modules only through a global \`require\`.
import * as modules from 'node:module';
import hasRequire from './has-require.cjs';

if (!hasRequire) globalThis.require = Reflect.get(modules, 'createRequire')(process.argv[1] ?? process.execPath);
`,
};

/**
 * Builds the package. `pageInputs` lists the files that were bundled into the console. Resolves with false, without
 * writing anything, if esbuild is not installed.
 */
export async function buildPackage(root, pageInputs) {
  const esbuild = await import('esbuild').catch(() => undefined);
  if (esbuild === undefined) return false;
  const { exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  const names = Object.keys(exports)
    .filter((path) => !path.endsWith('.json'))
    .map((path) => `src/${path === '.' ? 'index' : path.slice(2)}.js`);
  const { files, entries, inputs } = await bundleCode(esbuild, root, names);
  const types = bundleTypes(
    join(root, 'dist'),
    names.map((name) => name.slice(0, -'.js'.length)),
  );
  const lib = Object.assign({}, ESM_BUNDLE_SUPPORT, types, ...entries.map(entryFiles));
  writeDirectory(join(root, 'dist/lib'), lib);
  writeDirectory(join(root, 'dist/bundle'), files);
  writeFileSync(join(root, 'THIRD-PARTY-NOTICES'), thirdPartyNotices(root, [...inputs, ...pageInputs]));
  return true;
}

function entryFiles({ name, part, exports }) {
  const base = posix.basename(name, '.js');
  return {
    [`${base}.cjs`]: `'use strict';\nrequire('../bundle/runtime.cjs').assertSupportedRuntime('${part}');\nObject.assign(exports, require('../bundle/${part}.cjs')['${name}']());\n`,
    [`${base}.mjs`]: `import './provide-require.mjs';\nimport entry from './${base}.cjs';\n\nexport const { ${exports.join(', ')} } = entry;\n`,
    [`${base}.d.cts`]: `export * from './src/${base}.cjs';\n`,
    [`${base}.d.mts`]: `export * from './${base}.cjs';\n`,
  };
}

/**
 * Replaces the directory's contents with `files`. Each file is replaced atomically, so a process that starts in the
 * meantime never reads a partial file.
 */
function writeDirectory(directory, files) {
  const paths = new Set();
  for (const [name, text] of Object.entries(files)) {
    const path = join(directory, name);
    paths.add(path);
    if (existsSync(path) && readFileSync(path, 'utf8') === text) continue;
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(`${path}.${process.pid}.new`, text);
    renameSync(`${path}.${process.pid}.new`, path);
  }
  for (const path of readdirSync(directory, { recursive: true }).map((name) => join(directory, name)))
    if (!paths.has(path) && !path.endsWith('.new') && statSync(path, { throwIfNoEntry: false })?.isFile())
      rmSync(path, { force: true });
}
