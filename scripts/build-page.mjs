/**
 * Bundles the console page for browsers into one script and one style sheet, both compressed. It is called by
 * `build.mjs`.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';

/**
 * Resolves with false if the required development packages are missing, in which case the node serves its plain page.
 */
export async function buildPage(root) {
  const esbuild = await import('esbuild').catch(() => undefined);
  if (esbuild === undefined) {
    console.error('the console was not built, because esbuild is not installed: run npm ci');
    return false;
  }
  const [source, target] = ['src', 'dist/src'].map((folder) => join(root, folder, 'servers', 'console', 'page'));
  const { outputFiles } = await esbuild.build({
    absWorkingDir: root,
    entryPoints: { page: join(source, 'main.tsx'), style: join(source, 'style.css') },
    bundle: true,
    minify: true,
    write: false,
    format: 'esm',
    target: ['chrome111', 'firefox114', 'safari16.4'],
    legalComments: 'none',
    tsconfig: join(source, 'tsconfig.json'),
    outdir: target,
  });
  mkdirSync(target, { recursive: true });
  const files = [
    ...outputFiles.map(({ path, contents }) => [path.endsWith('.css') ? 'page.css' : 'page.js', contents]),
    ...['index.html', 'icon.svg'].map((name) => [name, readFileSync(join(source, name))]),
  ];
  for (const [name, contents] of files) writeFileSync(join(target, `${name}.gz`), gzipSync(contents, { level: 9 }));
  return true;
}
