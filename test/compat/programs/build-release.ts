/**
 * Compiles the library and the programs of a released commit into a directory, unless the directory already exists. The
 * arguments are the commit and the directory.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { npmOnline } from '../../tools/network-isolation.ts';
import { ROOT } from '../../tools/source-tree.ts';

const [commit = '', folder = ''] = process.argv.slice(2);

if (!existsSync(folder)) {
  const draft = mkdtempSync(`${folder}-draft-`);
  try {
    const archive = execFileSync('git', ['archive', commit], { cwd: ROOT, maxBuffer: 2 ** 28, stdio: 'pipe' });
    execFileSync('tar', ['-x', '-C', draft], { input: archive, stdio: 'pipe' });
    const here = { cwd: draft, stdio: 'pipe', timeout: 600_000 } as const;
    execFileSync(
      ...npmOnline(['ci', '--ignore-scripts', '--prefer-offline', '--no-audit', '--no-fund', '--loglevel=error']),
      here,
    );
    // The release's types were checked when it was released, and its tests are not needed.
    const projectFile = join(draft, 'tsconfig.json');
    const project = JSON.parse(readFileSync(projectFile, 'utf8')) as { readonly compilerOptions: object };
    const compilerOptions = { ...project.compilerOptions, noCheck: true };
    writeFileSync(projectFile, JSON.stringify({ ...project, compilerOptions, include: ['src', 'cmd'] }));
    // Since 0.3.0, the entry points are bundles, which only the release's own script can build.
    const isBundled = existsSync(join(draft, 'scripts', 'build-package.mjs'));
    if (isBundled) execFileSync(process.execPath, ['scripts/build.mjs'], here);
    else execFileSync('npx', ['--no-install', 'tsc', '-p', '.'], here);
    renameSync(draft, folder);
  } catch (error) {
    const { stderr, message } = error as { readonly stderr?: Buffer; readonly message: string };
    const cause = stderr?.toString().trim().split('\n')[0] ?? '';
    process.stderr.write(`${cause === '' ? message : cause}\n`);
    process.exitCode = 1;
  } finally {
    rmSync(draft, { recursive: true, force: true });
  }
}
