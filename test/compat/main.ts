/**
 * Implements `npm run compat`, which checks backward compatibility. It compares this build with the APIs and on-disk
 * data of released versions, prints one line per breaking change, and exits with code 1 if there are any.
 * `npm run compat -- surface data` runs only the named checks, and `--build FOLDER` checks another built checkout.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { ROOT } from '../tools/source-tree.ts';
import { type Build, openBuild } from './build.ts';
import { checkExpiringData, EXPIRING_CASES, type Security } from './expiring-data.ts';
import { Findings } from './findings.ts';
import { openDataSets, openPostgresData } from './open-data-sets.ts';
import { type Release, releasedBuild } from './released-build.ts';
import { checkRollingUpgrade, UPGRADES } from './rolling-upgrade.ts';
import { checkSurface } from './surface/surface.ts';

type Check = (build: Build) => Promise<Findings>;

const CHECKS: Readonly<Record<string, Check>> = {
  surface: checkSurface,
  data: openDataSets,
  postgres: openPostgresData,
  expiring: (build) => checkEach(build, checkExpiringData, EXPIRING_CASES),
  upgrade: (build) => checkEach(build, checkRollingUpgrade, UPGRADES),
};

/** Runs a check that needs a released build, once for each case. */
async function checkEach(
  build: Build,
  check: (build: Build, released: Build, security: Security) => Promise<Findings>,
  cases: readonly (readonly [Release, Security])[],
): Promise<Findings> {
  const all = new Findings('releases');
  for (const [release, security] of cases) {
    const released = releasedBuild(release);
    if (typeof released === 'string') {
      all.fail(release, 'a build', released);
      continue;
    }
    const { lines, checked } = await check(build, released, security);
    all.lines.push(...lines);
    all.checked += checked;
  }
  return all;
}

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { build: { type: 'string', default: ROOT } },
});
const unknown = positionals.filter((name) => !(name in CHECKS));
if (unknown.length > 0) {
  console.error(`no such part: ${unknown.join(' ')}; there are ${Object.keys(CHECKS).join(' ')}`);
  process.exit(2);
}

const build = openBuild(values.build);
const wanted = Object.entries(CHECKS).filter(([name]) => positionals.length === 0 || positionals.includes(name));
const results = await Promise.all(
  wanted.map(([name, check]) => (wanted.length > 1 ? passesInChild(name) : passes(name, check))),
);
process.exit(results.every(Boolean) ? 0 : 1);

async function passes(name: string, check: Check): Promise<boolean> {
  const begun = performance.now();
  const { lines, checked } = await check(build);
  for (const line of lines) console.log(line);
  const seconds = ((performance.now() - begun) / 1_000).toFixed(0);
  console.log(`${name}: ${lines.length === 0 ? 'ok' : `${lines.length} broken`}, ${checked} checks, ${seconds} s`);
  return lines.length === 0;
}

/** Some checks block their process for so long that nodes would close the connections of the others. */
async function passesInChild(name: string): Promise<boolean> {
  const args = [...process.execArgv, fileURLToPath(import.meta.url), name, '--build', values.build];
  const [code, signal] = await once(spawn(process.execPath, args, { stdio: 'inherit' }), 'exit');
  if (signal !== null) console.log(`${name}: ended by ${signal}`);
  return code === 0;
}
