/** Runs the shell commands and checks the YAML files that appear in the manual. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { formatToken } from '../../src/io/tls/token-text.ts';
import { appliesTo, type Cell } from './cells.ts';
import { Machine } from './machine.ts';
import { type Block, splitTranscript } from './manual-blocks.ts';
import { findBlocks, type Session, type Step } from './sessions.ts';

/** A well-formed token that does not belong to any cluster. */
const SOME_TOKEN: string = formatToken({ fingerprint: 'a'.repeat(26), id: 'a'.repeat(8), secret: new Uint8Array(16) });

export async function runSession(
  project: string,
  cell: Cell,
  session: Session,
  blocks: readonly Block[],
): Promise<void> {
  using machine = new Machine(project, cell);
  const application = cell.placement === 'embedded' ? 'application.js' : undefined;
  Object.assign(machine.env, { ETCDCTL_ENDPOINTS: '10.0.0.1:2379' }, session.env);
  if (session.setup !== undefined) await machine.succeed(session.setup);
  if (session.nodes > 0) await machine.startCluster({ nodes: session.nodes, application, settings: session.settings });
  for (const step of session.steps.filter(({ only }) => appliesTo(cell, only))) {
    const found = findBlocks(blocks, step);
    assert.ok(found.length > 0, `${step.page} has no block with "${step.block}"`);
    for (const block of found) await runStep(machine, cell, step, block);
  }
}

async function runStep(machine: Machine, cell: Cell, step: Step, block: Block): Promise<void> {
  if (step.saveAs !== undefined) {
    writeFileSync(join(machine.home, step.saveAs), edit(block.text, cell, step, block));
    if (step.after !== undefined) await machine.succeed(step.after);
    return;
  }
  const transcript = splitTranscript(block);
  let script = edit(localize(machine, transcript.script), cell, step, block);
  if (step.background !== undefined) {
    writeFileSync(join(machine.home, `${step.background}.command`), script);
    script = `background start ${step.background}`;
  }
  if (step.before !== undefined) await machine.succeed(step.before);
  // Use a subshell, because `set -e` ignores a failure in the middle of `a && b`.
  const outcome = await machine.run(`(\n${script}\n)`);
  const isPrinted =
    step.prints === 'exactly'
      ? withoutRevisions(outcome.out) === withoutRevisions(transcript.output)
      : (step.prints?.test(outcome.out) ?? true);
  if (!(step.exitCodes ?? [0]).includes(outcome.code ?? -1) || !isPrinted)
    assert.fail(`${block.name}${isPrinted ? '' : ' prints something else'}:\n${await machine.report(script, outcome)}`);
  if (step.after !== undefined) await machine.succeed(step.after);
}

/** A new cluster derives its first revision from the clock. */
function withoutRevisions(output: string): string {
  return output.replace(/^Revision \d+$/gmu, 'Revision N');
}

/** Applies the step's replacements. */
function edit(text: string, cell: Cell, step: Step, block: Block): string {
  const replacements = { ...step.replace, ...(cell.security === 'secured' && step.replaceIfSecured) };
  return Object.entries(replacements).reduce((edited, [printed, real]) => {
    assert.ok(edited.includes(printed), `${block.name} no longer has "${printed}"`);
    return edited.replaceAll(printed, () => real);
  }, text);
}

/**
 * Rewrites system paths to point into the machine's home directory, and replaces the host name with the first node's
 * name.
 */
function localize({ home }: Machine, text: string): string {
  return text.replace(/(?<![\w/.])\/(etc|var)\//gu, `${home}/$1/`).replaceAll('$(uname -n)', 'n1');
}

/** Checks that Prometheus and `funknode` accept the YAML files that are meant for them. */
export async function checkYaml(project: string, cell: Cell, blocks: readonly Block[]): Promise<void> {
  using machine = new Machine(project, cell);
  for (const name of ['token', 'ca.crt', 'etc/funknode.token'])
    writeFileSync(join(machine.home, name), SOME_TOKEN, { mode: 0o600 });
  for (const { name, text } of blocks.filter(({ kind }) => kind === 'yaml')) {
    const file = `${name.replace(/\W/gu, '-')}.yaml`;
    writeFileSync(join(machine.home, file), localize(machine, text));
    const isForPrometheus = /^(?:scrape_configs|rule_files):/mu.test(text);
    await machine.succeed(isForPrometheus ? `promtool check config ${file}` : `funknode config --config ${file}`);
  }
}
