/** What the environments' scenarios share. This code runs inside the sandbox. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { it, type TestContext } from 'node:test';
import { parseBlocks, splitTranscript } from '../examples/manual-blocks.ts';
import { SpawnedProcess } from '../support/spawned-process.ts';

/** The contents of the tarball, which include the guides and examples/deploy/. */
export const PACKAGE = '/input/package';
/** The name under which the Containerfile expects its base image. */
export const BASE_IMAGE = 'docker.io/library/node:26-alpine';

const SCRIPT_TIMEOUT_MS = 300_000;
const unmatched = new Set(process.argv.slice(2));
process.on('exit', () => {
  for (const part of unmatched) console.error(`no scenario has "${part}" in its title`);
  if (unmatched.size > 0) process.exitCode = 2;
});

/** Declares a test, unless the command line selects only others. Scenarios run one after another. */
export function scenario(title: string, run: (context: TestContext) => Promise<void>): void {
  const matches = process.argv.slice(2).filter((part) => title.includes(part));
  for (const part of matches) unmatched.delete(part);
  if (matches.length > 0) void it(title, run);
}

/** Runs a bash script, which stops at the first command that fails. Returns its stdout, or throws with its output. */
export async function sh(script: string, timeoutMs: number = SCRIPT_TIMEOUT_MS): Promise<string> {
  const { code, out, output } = await attempt(script, timeoutMs);
  assert.ok(
    code === 0,
    `${script}\n${code === null ? `timed out after ${timeoutMs} ms` : `exit code ${code}`}\n${output}`,
  );
  return out;
}

/** Like `sh`, but also returns if the script fails. The code is null after a timeout. */
export async function attempt(
  script: string,
  timeoutMs: number = SCRIPT_TIMEOUT_MS,
): Promise<{ readonly code: number | null; readonly out: string; readonly output: string }> {
  const child = new SpawnedProcess('bash', ['-ec', script], { name: 'script', detached: true });
  const { code } = await child.endedOrKilled(timeoutMs);
  return { code, out: child.out, output: child.output };
}

/** Returns the only code block in a guide, such as `servers.md`, that contains `text`, without any sample output. */
export function guideBlock(guide: string, text: string): string {
  const blocks = parseBlocks(guide, readGuide(guide)).filter((block) => block.text.includes(text));
  const [block] = blocks;
  assert.ok(block !== undefined && blocks.length === 1, `${blocks.length} blocks in ${guide} contain "${text}"`);
  return splitTranscript(block).script;
}

/** Returns the first `inline code` in a guide that contains `text`. */
export function guideCode(guide: string, text: string): string {
  const prose = readGuide(guide).replace(/^ *```[\s\S]*?^ *```$/gmu, '');
  const code = [...prose.matchAll(/`([^`\n]+)`/gu)].map((match) => match[1]).find((span) => span?.includes(text));
  assert.ok(code !== undefined, `no inline code in ${guide} contains "${text}"`);
  return code;
}

const readGuide = (guide: string): string => readFileSync(`${PACKAGE}/docs/guides/${guide}`, 'utf8');

/** Configures podman for the sandbox, and imports the substitute for the base image. */
export async function setUpPodman(): Promise<void> {
  await sh(`cat >/etc/containers/containers.conf <<END
[containers]
default_ulimits = ["nofile=$(ulimit -Hn):$(ulimit -Hn)", "nproc=$(ulimit -Hu | sed s/unlimited/-1/):$(ulimit -Hu | sed s/unlimited/-1/)"]
oom_score_adj = $(cat /proc/self/oom_score_adj)
volumes = ["/var/cache/npm:/var/cache/npm"]
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
runtime = "runc"
END
    printf '[storage]\\ndriver = "overlay"\\nrunroot = "/run/containers"\\ngraphroot = "/var/lib/containers/storage"\\n' \\
      >/etc/containers/storage.conf
    tar -C /roots/image -c . | podman import --quiet --change 'ENV PATH=/usr/local/bin:/bin' - ${BASE_IMAGE}`);
}
