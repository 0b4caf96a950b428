/**
 * Bundles the compiled modules into the CommonJS files in `dist/bundle`, which the library and the programs share. Each
 * file, called a part, exports a table of functions that load its modules on first use. Each `src/` module that the
 * library uses is in exactly one part. docs/decisions.md explains why.
 */
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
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

const OPTIONS = {
  bundle: true,
  write: false,
  platform: 'node',
  format: 'cjs',
  target: 'node20.9',
  // Jest supports `import()` only with a flag.
  supported: { 'dynamic-import': false },
  minifyWhitespace: true,
  minifySyntax: true,
  lineLimit: 200,
  legalComments: 'none',
  logLevel: 'warning',
};

/**
 * Minifies identifiers in duplicated modules and third-party packages. The library and the node keep their function
 * names for stack traces.
 */
const SHORT_NAMES = { minifyIdentifiers: true };
/** The input format that `shortenLocalNames` needs. */
const UNCOMPRESSED = { minifyWhitespace: false, lineLimit: 0 };

/**
 * Bundles the code. Modules are named by their paths relative to `dist/`, and `entries` lists the library's entry
 * points. Returns the text of each file by name, and the part and exported names of each entry point.
 */
export async function bundleCode(esbuild, root, entries) {
  const dist = join(root, 'dist');
  const { PACKAGE_PARTS } = await import(pathToFileURL(join(dist, 'cmd/bundle.js')).href);
  const { partOf, shared } = await assignParts(esbuild, dist, entries);
  const exported = await readExports(esbuild, dist, shared);
  const publicNames = new Set(entries.flatMap((name) => exported.get(name)));
  const replacements = replacementModules(root, await bundleBcryptWorker(esbuild, root));
  const bundle = async (contents, { from = [], ...options } = {}) => {
    const plugin = { name: 'modules', setup: (build) => loadModules(build, dist, substitute, publicNames) };
    const substitute = (name) =>
      from.includes(partOf(name)) ? reexport(name, partOf(name), exported.get(name)) : replacements[name];
    const input = { stdin: { contents, resolveDir: dist }, absWorkingDir: dist, plugins: [plugin] };
    const { outputFiles } = await esbuild.build({ ...OPTIONS, ...input, ...options });
    return outputFiles[0].text;
  };
  const named = async (modules, options) =>
    await shortenLocalNames(esbuild, await bundle(moduleTable(modules), { ...options, ...UNCOMPRESSED }));
  const library = (part, from) =>
    named(
      shared.filter((name) => partOf(name) === part),
      { from, packages: 'external' },
    );
  const external = (...parts) => parts.flatMap((part) => PACKAGE_PARTS[part]);
  const alone = (name, options) => bundle('', { stdin: undefined, entryPoints: [name], ...options });
  const packedWalWorker = alone(WAL_WORKER, SHORT_NAMES).then((code) => packedWorker('wal', code));
  const pending = {
    client: library('client', []),
    node: library('node', ['client']),
    funknode: named(['cmd/funknode/main.js'], {
      from: ['client', 'node'],
      external: external(...Object.keys(PACKAGE_PARTS)),
    }),
    // funkctl has its own copy of the few modules that it needs, so it starts without loading the library.
    funkctl: bundle(moduleTable(['cmd/funkctl/main.js']), { external: external('grpc'), ...SHORT_NAMES }),
    runtime: alone('src/io/runtime.js', { target: 'node12' }),
    'node-worker': `require('./node.cjs')['${NODE_WORKER}']();\n`,
    'wal-worker': alone(WAL_WORKER),
    'wal-worker-packed': packedWalWorker,
    'node-worker-packed': Promise.all([alone(NODE_WORKER, SHORT_NAMES), packedWalWorker]).then(([code, wal]) =>
      packedWorker('node', withPackedWalWorker(code, wal)),
    ),
  };
  for (const [part, packages] of Object.entries(PACKAGE_PARTS))
    pending[part] = bundle(table(packages, ''), SHORT_NAMES);
  const files = await Promise.all(
    Object.entries(pending).map(async ([name, code]) => [`${name}.cjs`, withDigest(name, await code)]),
  );
  return {
    files: Object.fromEntries(files),
    entries: entries.map((name) => ({ name, part: partOf(name), exports: exported.get(name) })),
  };
}

/**
 * Shortens local variables and private fields, but keeps the names that appear in stack traces. When esbuild transforms
 * a script, it keeps top-level names and properties, so private methods are disguised as properties in the meantime.
 */
async function shortenLocalNames(esbuild, code) {
  const disguise = '$private$';
  const methods = new Set([...code.matchAll(/^ *(?:static |async |\*)*#(\w+)\(/gm)].map(([, name]) => name));
  // Names of one or two letters are not kept, because a shortened field could get the same name.
  const disguised = withoutInnerClassNames(code).replace(/#(\w+)/g, (whole, name) =>
    methods.has(name) && name.length > 2 ? disguise + name : whole,
  );
  const { target, minifyWhitespace, legalComments } = OPTIONS;
  const result = await esbuild.transform(disguised, { target, minifyWhitespace, legalComments, ...SHORT_NAMES });
  // Lines are wrapped in a separate step, because wrapping can split the disguise in a string.
  const restored = result.code.replaceAll(disguise, '#');
  return (await esbuild.transform(restored, { target, minifyWhitespace, lineLimit: OPTIONS.lineLimit })).code;
}

/**
 * esbuild writes a class that refers to itself as `Name = class _Name`. The inner name is local and would be shortened,
 * so the class is made to use its top-level name instead.
 */
function withoutInnerClassNames(code) {
  return code.replace(
    /^( *)(.*?)(\w+) = class (_\w+)([^{\n]*)\{\n([\s\S]*?)(?=^\1\})/gm,
    (_whole, indent, before, name, inner, heritage, body) =>
      `${indent}${before}${name} = class${heritage}{ static { ${name} = this; }\n` +
      body.replaceAll(new RegExp(`(?<![\\w$.])${inner}(?![\\w$])`, 'g'), name),
  );
}

function nameOf(dist, path) {
  return relative(dist, path).replaceAll(sep, '/');
}

/** Assigns each module to a part. `shared` lists the modules that are used from outside their part. */
async function assignParts(esbuild, dist, entries) {
  const roots = [...entries, NODE_WORKER];
  const contents = moduleTable([...roots, 'cmd/funknode/main.js']);
  const plugins = [{ name: 'modules', setup: (build) => loadModules(build, dist, () => undefined) }];
  const input = { stdin: { contents, resolveDir: dist }, absWorkingDir: dist, plugins, logLevel: 'error' };
  const { metafile } = await esbuild.build({ ...OPTIONS, ...input, packages: 'external', metafile: true });
  const importsOf = (name) => metafile.inputs[name].imports.filter((one) => !one.external).map(({ path }) => path);
  const reachable = (starts) => {
    const found = new Set(starts);
    for (const name of found) for (const next of importsOf(name)) found.add(next);
    return found;
  };
  const [client, node] = [reachable(CLIENT_ENTRIES), reachable(roots)];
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
function replacementModules(root, bcryptWorker) {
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
        if (name === 'bcrypt') return { code: ${JSON.stringify(bcryptWorker)} };
        // Bundlers give a module no file name, or the name of the application's bundle.
        const own = /^(.*[\\\\/]bundle[\\\\/])(?:node|funknode)\\.cjs$/.exec(module.filename ?? '');
        const file = own && own[1] + name + '-worker.cjs';
        if (file && isAbsolute(file) && existsSync(file)) return { file };
        return { code: name === 'node' ? require('./node-worker-packed.cjs') : require('./wal-worker-packed.cjs') };
      }`,
  };
}

/** Returns the bcrypt thread's script. It is small and rarely used, so it always starts from a compressed string. */
async function bundleBcryptWorker(esbuild, root) {
  const dist = join(root, 'dist');
  const plugins = [{ name: 'modules', setup: (build) => loadModules(build, dist, () => undefined) }];
  const input = { entryPoints: [BCRYPT_WORKER], absWorkingDir: dist, plugins };
  const { outputFiles } = await esbuild.build({ ...OPTIONS, ...SHORT_NAMES, ...input });
  const license = readFileSync(
    createRequire(import.meta.url)
      .resolve('bcryptjs')
      .replace(/umd.index\.js$/, 'LICENSE'),
    'utf8',
  );
  return `/* ${license} */${packedScript('bcrypt', outputFiles[0].text)}`;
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

function adapt(name, compiled, publicNames) {
  const text = compiled
    .replace(/^#!.*/, '')
    .replace(/^\/\/# sourceMappingURL.*/m, '')
    .replace("import { createRequire } from 'node:module';", '')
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
  const params = { [constants.BROTLI_PARAM_QUALITY]: 9, [constants.BROTLI_PARAM_LGWIN]: 22 };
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

/** Embeds the packed WAL worker in the node worker's code, because the node thread starts the WAL thread. */
function withPackedWalWorker(code, packedWalWorker) {
  const own = `(path) => path === './wal-worker-packed.cjs' ? wal.exports : require(path)`;
  return `const wal = {}; ((module) => {${packedWalWorker}})(wal); ((require) => {${code}\n})(${own});`;
}

/** Prepends a digest, which `cmd/bundle.ts` reads from the first line. */
function withDigest(name, code) {
  if (/[^\x00-\x7f]/.test(code)) throw new Error(`${name}.cjs: V8 would store two bytes per character`);
  return `// ${createHash('sha256').update(code).digest('hex')}\n'use strict';${code}`;
}
