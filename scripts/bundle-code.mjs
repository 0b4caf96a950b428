/**
 * Bundles the compiled modules into the CommonJS files in `dist/bundle`, which the library and the programs share. Each
 * file, called a part, exports a table of functions that load its modules on first use. Each `src/` module that the
 * library uses is in exactly one part. docs/internals/decisions.md explains why.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join, relative, resolve, sep } from 'node:path';
import { pathToFileURL } from 'node:url';
import { brotliCompressSync, constants } from 'node:zlib';

/**
 * The entry points that do not need a node. They are in a separate part, so that applications that bundle only these
 * stay small.
 */
const CLIENT_ENTRIES = ['src/client.js', 'src/recipes.js', 'src/routing.js'];
const NODE_WORKER = 'src/node/node-worker.js';
const WAL_WORKER = 'src/io/storage/wal-worker.js';
const BCRYPT_WORKER = 'src/io/bcrypt-worker.js';
const REAL_TIMERS = 'src/io/real-timers.js';

/** The globals that fake timers replace, and the exports of `REAL_TIMERS` that the library uses instead. */
const REAL_GLOBALS = {
  setTimeout: 'realSetTimeout',
  clearTimeout: 'realClearTimeout',
  setInterval: 'realSetInterval',
  clearInterval: 'realClearInterval',
  setImmediate: 'realSetImmediate',
  clearImmediate: 'realClearImmediate',
  queueMicrotask: 'realQueueMicrotask',
  performance: 'realPerformance',
  'process.nextTick': 'realNextTick',
  'process.hrtime': 'realHrtime',
  // Only `SystemClock` uses this form. gRPC deadlines must use the same `Date` as grpc-js and the application.
  'globalThis.Date.now': 'realDateNow',
};

/** Lets `cmd/bundle.ts` choose between the embedded and the installed packages. */
const SET_REQUIRE = { js: 'exports.setRequire = (load) => { require = load; };' };

const OPTIONS = {
  bundle: true,
  write: false,
  platform: 'node',
  format: 'cjs',
  target: 'node26',
  // Jest supports `import()` only with a flag.
  supported: { 'dynamic-import': false },
  metafile: true,
  logLevel: 'warning',
};

/**
 * Bundles the code. Modules are named by their paths relative to `dist/`, and `entries` lists the library's entry
 * points. Returns the text of each file by name, the part and exported names of each entry point, and the absolute
 * paths of all files that were bundled.
 */
export async function bundleCode(esbuild, root, entries) {
  const dist = join(root, 'dist');
  const { FUNKCTL_GRPC_PACKAGES } = await import(pathToFileURL(join(dist, 'cmd/bundle.js')).href);
  const { partOf, shared } = await assignParts(esbuild, dist, entries);
  const exported = await readExports(esbuild, dist, shared);
  const publicNames = new Set(entries.flatMap((name) => exported.get(name)));
  const replacements = replacementModules(root);
  const inputs = [];
  const bundle = async (contents, { from = [], ...options } = {}) => {
    const plugin = { name: 'modules', setup: (build) => loadModules(build, dist, substitute, publicNames) };
    const substitute = (name) =>
      from.includes(partOf(name)) ? reexport(name, partOf(name), exported.get(name)) : replacements[name];
    const input = { stdin: { contents, resolveDir: dist }, absWorkingDir: dist, plugins: [plugin] };
    const { outputFiles, metafile } = await esbuild.build({ ...OPTIONS, ...input, ...options });
    inputs.push(...Object.keys(metafile.inputs).map((path) => resolve(dist, path)));
    return toAscii(outputFiles[0].text);
  };
  const realTimers = { define: REAL_GLOBALS, inject: [join(dist, REAL_TIMERS)] };
  const withoutPackages = (modules, from) =>
    bundle(moduleTable(modules), { from, packages: 'external', ...realTimers });
  const modulesOf = (part) => shared.filter((name) => partOf(name) === part);
  const alone = (name, options) => bundle('', { stdin: undefined, entryPoints: [name], ...options });
  const [wal, bcrypt] = await Promise.all([alone(WAL_WORKER), alone(BCRYPT_WORKER)]);
  const innerWorkers = {
    'wal-worker-packed': packedWorker('wal', wal),
    'bcrypt-worker-packed': packedWorker('bcrypt', bcrypt),
  };
  const pending = {
    client: withoutPackages(modulesOf('client'), []),
    node: withoutPackages(modulesOf('node'), ['client']),
    funknode: withoutPackages(['cmd/funknode/main.js'], ['client', 'node']),
    // funkctl has its own copy of the modules and packages that it needs, so that it starts quickly.
    funkctl: bundle(moduleTable(['cmd/funkctl/main.js']), { external: FUNKCTL_GRPC_PACKAGES, footer: SET_REQUIRE }),
    'grpc-for-funkctl': bundle(table(FUNKCTL_GRPC_PACKAGES, '')),
    runtime: alone('src/io/runtime.js', { target: 'node12' }),
    'node-worker': `require('./node.cjs')['${NODE_WORKER}']();\n`,
    'wal-worker': alone(WAL_WORKER, { packages: 'external' }),
    'bcrypt-worker': alone(BCRYPT_WORKER, { packages: 'external' }),
    'node-worker-packed': alone(NODE_WORKER).then((code) => packedWorker('node', withParts(code, innerWorkers))),
    ...innerWorkers,
  };
  const files = await Promise.all(
    Object.entries(pending).map(async ([name, code]) => [`${name}.cjs`, `'use strict';\n${await code}`]),
  );
  return {
    files: Object.fromEntries(files),
    entries: entries.map((name) => ({ name, part: partOf(name), exports: exported.get(name) })),
    inputs,
  };
}

/**
 * Escapes the non-ASCII characters that esbuild leaves in comments and regular expressions. A single one would make V8
 * store the whole file with two bytes per character.
 */
function toAscii(code) {
  return code.replace(/[\u0080-\uffff]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

function nameOf(dist, path) {
  return relative(dist, path).replaceAll(sep, '/');
}

/** Assigns each module to a part. `shared` lists the modules that are used from outside their part. */
async function assignParts(esbuild, dist, entries) {
  const roots = [...entries, NODE_WORKER, REAL_TIMERS];
  const contents = moduleTable([...roots, 'cmd/funknode/main.js']);
  const plugins = [{ name: 'modules', setup: (build) => loadModules(build, dist, () => undefined) }];
  const input = { stdin: { contents, resolveDir: dist }, absWorkingDir: dist, plugins, logLevel: 'error' };
  const { metafile } = await esbuild.build({ ...OPTIONS, ...input, packages: 'external' });
  const importsOf = (name) => metafile.inputs[name].imports.filter((one) => !one.external).map(({ path }) => path);
  const reachable = (starts) => {
    const found = new Set(starts);
    for (const name of found) for (const next of importsOf(name)) found.add(next);
    return found;
  };
  const client = reachable(CLIENT_ENTRIES);
  const node = reachable(roots);
  const partOf = (name) => (client.has(name) ? 'client' : node.has(name) ? 'node' : undefined);
  const crossing = Object.keys(metafile.inputs).flatMap((name) =>
    importsOf(name).filter((next) => partOf(next) !== undefined && partOf(next) !== partOf(name)),
  );
  return { partOf, shared: [...new Set(crossing)].sort() };
}

async function readExports(esbuild, dist, entryPoints) {
  const options = { absWorkingDir: dist, outdir: 'unwritten', write: false, metafile: true, format: 'esm' };
  const { metafile } = await esbuild.build({ ...options, entryPoints });
  return new Map(Object.values(metafile.outputs).map(({ entryPoint, exports }) => [entryPoint, exports]));
}

function table(names, prefix) {
  return names.map((name) => `exports['${name}'] = () => require('${prefix}${name}');`).join('\n');
}

function moduleTable(names) {
  return table(names, './');
}

/** Re-exports a module from another part. Copying the exports is safe because no module exports a mutable variable. */
function reexport(name, part, exports) {
  return `export const { ${exports.join(', ')} } = require('./${part}.cjs')['${name}']();`;
}

/**
 * Returns replacements for the modules that read files from the checkout. An application's bundle does not have those
 * files, so the package embeds their contents.
 */
function replacementModules(root) {
  const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  const folder = join(root, 'dist/src/servers/console/page');
  const page = readdirSync(folder).map((name) => [name, readFileSync(join(folder, name), 'base64')]);
  return {
    'src/io/package-version.js': `export const packageVersion = () => ${JSON.stringify(version)};`,
    'src/servers/console/built-page.js': `
      const FILES = ${JSON.stringify(Object.fromEntries(page))};
      export const readBuiltPage = async (name) => Buffer.from(FILES[name], 'base64');`,
    'src/io/worker-source.js': `
      import { existsSync } from 'node:fs';
      import { isAbsolute } from 'node:path';
      export function workerSource(name) {
        // Bundlers give a module no file name, or the name of the application's bundle.
        const own = /^(.*[\\\\/]bundle[\\\\/])(?:node|funknode)\\.cjs$/.exec(module.filename ?? '');
        const file = own && own[1] + name + '-worker.cjs';
        if (file && isAbsolute(file) && existsSync(file)) return { file };
        if (name === 'bcrypt') return { code: require('./bcrypt-worker-packed.cjs') };
        return { code: name === 'node' ? require('./node-worker-packed.cjs') : require('./wal-worker-packed.cjs') };
      }`,
  };
}

function loadModules(build, dist, substitute, publicNames = new Set()) {
  build.onResolve({ filter: /^\.\/[a-z-]+\.cjs$/ }, ({ path, importer }) =>
    importer.startsWith(dist + sep) ? { path, external: true } : undefined,
  );
  build.onLoad({ filter: /[\\/]dist[\\/](?:src|cmd)[\\/].*\.js$/ }, ({ path }) => {
    const name = nameOf(dist, resolve(path));
    if (name.startsWith('..')) return undefined;
    return { contents: substitute(name) ?? adapt(name, readFileSync(path, 'utf8'), publicNames) };
  });
}

const LOCATES_FILES = ['src/io/package-version.js', 'src/io/worker-source.js', 'src/servers/console/built-page.js'];
/** webpack warns about a missing optional package, unless it is told to leave it to Node.js. */
const OPTIONAL_PG = "(typeof __webpack_require__ === 'function' ? __non_webpack_require__('pg') : require('pg'))";
/** Fake timers also replace the exports of this module. */
const PROMISED_IMMEDIATE = /import \{ setImmediate as (\w+) \} from 'node:timers\/promises';/;

function adapt(name, compiled, publicNames) {
  const text = compiled
    .replace(/^#!.*/, '')
    .replace(/^\/\/# sourceMappingURL.*/m, '')
    .replace("import { createRequire } from 'node:module';", '')
    .replace(PROMISED_IMMEDIATE, 'const $1 = () => new Promise((resolve) => setImmediate(resolve));')
    .replace("createRequire(import.meta.url)('pg')", OPTIONAL_PG)
    .replaceAll('createRequire(import.meta.url)(', 'require(');
  if (text.includes('import.meta') && !LOCATES_FILES.includes(name))
    throw new Error(`${name} uses import.meta, which has no meaning in a bundle`);
  if (/^cmd\/\w+\/main\.js$/.test(name)) return withoutTopLevelAwait(text);
  // Preserve class names, which bundlers would otherwise change. Errors are named after their class and are identified
  // by that name when passed between threads. The names of public classes are also visible to users.
  return text.replace(/^(?:export )?class (\w+)(?: extends [\w.]+)? \{/gm, (head, own) =>
    own.endsWith('Error') || publicNames.has(own)
      ? `${head} static { Object.defineProperty(this, 'name', { value: '${own}' }); }`
      : head,
  );
}

/** Wraps a program's final `await main(...)` in an async function, because CommonJS does not allow top-level await. */
function withoutTopLevelAwait(code) {
  const at = /^(?:process\.exitCode = )?await main\(/m.exec(code)?.index;
  if (at === undefined) throw new Error('a program must end with `await main(...)`');
  return `${code.slice(0, at)}void (async () => {\n${code.slice(at)}\n})();\n`;
}

/** Returns a script for a worker thread that decompresses `code` and runs it. */
function packedScript(name, code) {
  const params = { [constants.BROTLI_PARAM_QUALITY]: 5, [constants.BROTLI_PARAM_LGWIN]: 22 };
  const packed = brotliCompressSync(`(function (require, module) {${code}\n})`, { params }).toString('base64');
  const text = `require('node:zlib').brotliDecompressSync(Buffer.from('${packed}', 'base64')).toString()`;
  return `require('node:vm').runInThisContext(${text}, { filename: 'funknode-${name}-worker.cjs' })(require, {});`;
}

/** Returns a module that exports a worker thread's script as a string, which bundlers leave unchanged. */
function packedWorker(name, code) {
  const script = packedScript(name, code);
  const comment = `// ${name}-worker.cjs with all that it imports, compressed with Brotli. It runs only in an application's bundle.`;
  return `${comment}\nmodule.exports = ${JSON.stringify(script)};\n`;
}

/** Embeds other parts in a worker's code, because the node thread starts the other threads. */
function withParts(code, parts) {
  const entries = Object.entries(parts).map(
    ([name, text]) => `'./${name}.cjs': (module) => {${text}return module.exports; }`,
  );
  const own = `(path) => parts[path]?.({}) ?? require(path)`;
  return `const parts = {${entries.join(',\n')}};\n((require) => {${code}\n})(${own});`;
}
