/**
 * Makes one file of all modules of each program, and beside it the code that V8 has compiled of it: `funknode` starts in half the time. `start.ts` of each uses
 * them.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join, relative } from 'node:path';
import { pathToFileURL } from 'node:url';

/** A node that is alone: on free ports of loopback, looking for no other. */
const LONE_NODE = [
  ...['--bootstrap', '--interface', '127.0.0.1', '--data-dir', 'data', '--log-format', 'json'],
  ...['serf', 'raft', 'management', 'liveness', 'http', 'client'].map((name) => `--${name}-endpoint=127.0.0.1:0`),
];
/** By program: arguments for a run, of which what V8 compiles is kept. The second serve where no node can run. */
const PROGRAMS = { funknode: [LONE_NODE, ['config']], funkctl: [['--help']] };
const TRAINING_MS_MAX = 60_000;

/** Packages that a node may never need, by the file that holds them: all text that is loaded stays in memory. */
const PARTS = {
  grpc: ['@grpc/grpc-js', '@grpc/proto-loader', '@grpc/reflection', 'grpc-health-check', 'protobufjs/light.js'],
  metrics: ['prom-client'],
  'text-log': ['pino-pretty'],
  yaml: ['yaml'],
};

/** Packages lie in any folder above, depending on who installed them. */
const PACKAGE_FILE = `const packageFile = (path) =>
  require.resolve.paths('x').map((folder) => require('node:path').join(folder, path)).find(require('node:fs').existsSync) ?? path;
`;

/** Resolves with false when esbuild is not installed, and then there are no bundles. */
export async function bundlePrograms(root) {
  const esbuild = await import('esbuild').catch(() => undefined);
  if (esbuild === undefined) return false;
  const folder = join(root, 'dist/bundle');
  mkdirSync(folder, { recursive: true });
  const bundle = async (entry, plugins = []) => {
    const { outputFiles } = await esbuild.build({
      ...entry,
      bundle: true,
      write: false,
      platform: 'node',
      format: 'cjs',
      target: 'node20',
      supported: { 'dynamic-import': false },
      minifyWhitespace: true,
      minifySyntax: true,
      lineLimit: 200,
      legalComments: 'none',
      logLevel: 'warning',
      plugins: [...plugins, { name: 'places', setup: (build) => keepPlaces(build, root) }],
    });
    return outputFiles[0].text;
  };
  const worker = join(folder, 'wal-worker.cjs');
  writeFileSync(`${worker}.new`, await bundle({ entryPoints: [join(root, 'dist/src/io/storage/wal-worker.js')] }));
  renameSync(`${worker}.new`, worker);
  for (const [name, packages] of Object.entries(PARTS)) {
    const contents = packages.map((one) => `packages['${one}'] = () => require('${one}');`).join('');
    const code = await bundle({ stdin: { contents, resolveDir: root } });
    await write(join(folder, `${name}.cjs`), `const packages = {};${code};return packages;`, [[]]);
  }
  for (const [name, training] of Object.entries(PROGRAMS)) {
    const entryPoints = [join(root, `dist/cmd/${name}/main.js`)];
    await write(
      join(folder, `${name}.cjs`),
      await bundle({ entryPoints }, [{ name: 'parts', setup: useParts }]),
      training,
    );
  }
  return true;
}

async function write(file, code, training) {
  // An expression: `cmd/bundle.ts` calls it.
  const text = `(function (require, moduleUrl, loadPart) {${PACKAGE_FILE}${code}\n})`;
  if (/[^\x00-\x7f]/.test(text)) throw new Error(`${file}: V8 would keep two bytes for each character`);
  writeFileSync(`${file}.new`, text);
  let failure;
  for (const args of training) {
    failure = await compile(file, args);
    if (failure === undefined) break;
  }
  if (failure !== undefined) throw new Error(`${file} does not run: ${failure}`);
  renameSync(`${file}.new`, file);
}

function useParts(build) {
  const partOf = (path) => Object.keys(PARTS).find((name) => PARTS[name].includes(path));
  build.onResolve({ filter: /^[^./]/ }, ({ path }) => partOf(path) && { path, namespace: 'part' });
  build.onLoad({ filter: /./, namespace: 'part' }, ({ path }) => ({
    contents: `module.exports = loadPart('${partOf(path)}')['${path}']();`,
  }));
}

/** Workers, `proto/` and the like are looked for beside the module that names them: each keeps its own address. */
function keepPlaces(build, root) {
  const own = join(root, 'dist/');
  build.onLoad({ filter: /\/dist\/(?:src|cmd)\/.*\.js$/ }, ({ path }) => {
    const text = readFileSync(path, 'utf8')
      .replace("createRequire(import.meta.url)('yaml')", "require('yaml')")
      .replace(/`\.\/wal-worker\S+`/, "moduleUrl('bundle/wal-worker.cjs')")
      .replaceAll('import.meta.url', `moduleUrl('${relative(own, path)}')`);
    const isEntry = basename(path) === 'main.js' && basename(dirname(dirname(path))) === 'cmd';
    return { contents: isEntry ? withoutTopLevelAwait(text) : text };
  });
  build.onLoad({ filter: /\/node_modules\/.*\.c?js$/ }, ({ path }) => {
    const text = readFileSync(path, 'utf8');
    if (!/\b__(?:dir|file)name\b/.test(text)) return undefined;
    const place = relative(join(root, 'node_modules'), path);
    return {
      contents: `var __filename = packageFile('${place}'), __dirname = packageFile('${dirname(place)}');${text}`,
    };
  });
}

/** A program ends in a statement that waits for its main function; a file for `require` may not wait. */
function withoutTopLevelAwait(text) {
  const [code] = text.replace(/^#!.*/, '').split('\n//# sourceMappingURL');
  const at = /^(?:process\.exitCode = )?await main\(/m.exec(code)?.index;
  if (at === undefined) throw new Error('a program that does not end in `await main(...)`');
  return `${code.slice(0, at)}void (async () => {\n${code.slice(at)}\n})();\n`;
}

/** In a process of its own, whose flags are those of a program that is started without any. Resolves with what it printed if it fails. */
async function compile(file, args) {
  const script = `
    const { readFileSync, writeFileSync } = require('node:fs');
    const [file, launcher] = ${JSON.stringify([file, pathToFileURL(join(dirname(file), '../cmd/bundle.js'))])};
    const script = new (require('node:vm').Script)(readFileSync(file + '.new', 'latin1'), { filename: file });
    process.on('exit', () => writeFileSync(file + '.cache', script.createCachedData()));
    process.stdin.on('end', () => process.exit()).resume().unref();
    process.argv.splice(1, 0, file);
    import(launcher).then(({ runBundle }) => Object.values(runBundle(script) ?? {})[0]?.());`;
  const cwd = mkdtempSync(join(tmpdir(), 'funknode-build-'));
  const others = Object.entries(process.env).filter(
    ([name]) => !/^(?:FUNK|XDG_|NODE_OPTIONS|NOTIFY_SOCKET)/.test(name),
  );
  const env = { ...Object.fromEntries(others), HOME: cwd };
  const options = { cwd, env, stdio: ['pipe', 'ignore', 'pipe'], timeout: TRAINING_MS_MAX, killSignal: 'SIGKILL' };
  const child = spawn(process.execPath, ['-e', script, '--', ...args], options);
  let log = '';
  child.stderr.on('data', (bytes) => {
    log += bytes;
    if (log.includes('"to":"Operational"')) child.stdin.destroy();
  });
  const [status] = await once(child, 'close');
  rmSync(cwd, { recursive: true, force: true });
  return status === 0 ? undefined : log;
}
