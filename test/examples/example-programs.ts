/** Finds the programs in the manual and in examples/, and runs them in a cell. */
import assert from 'node:assert/strict';
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { IS_SOAK } from '../budget.ts';
import { withoutSlowMachineWarnings } from '../support/slow-machine.ts';
import type { Cell, Restriction } from './cells.ts';
import { Machine } from './machine.ts';
import { readBlocks } from './manual-blocks.ts';
import { EXCLUDED_BLOCKS, findBlocks, SESSIONS } from './sessions.ts';

export interface Program {
  readonly name: string;
  /** The path of the source file, relative to the project root. */
  readonly file: string;
  readonly text: string;
  readonly args?: string;
  /** Patterns that the output must match. */
  readonly prints: readonly RegExp[];
  /** A warning that the program is right to cause. */
  readonly warns?: RegExp;
  /** For a program that runs until Ctrl-C, the output after which it is interrupted. */
  readonly interruptAfter?: string;
  /** For a server that runs until Ctrl-C, the port that must respond before it is interrupted. */
  readonly port?: number;
  /** Whether the program starts all nodes of its cluster itself. */
  readonly isSelfContained?: boolean;
  readonly only?: Restriction;
}

/** A busy machine can cause many correct warnings, so the gate accepts them. */
const OPERATOR_WARNINGS = /^\((?:node:\d+\) FunknodeWarning: |Use `node --trace-warnings).*\n/gmu;
/** The cells move the examples' nodes off loopback, so unsecured nodes are right to warn. */
const OPEN_PORTS_WARNING = /^\((?:node:\d+\) FunknodeWarning: anyone who can reach|Use `node --trace-warnings).*\n/gmu;

const SELF_CONTAINED: Partial<Program> = {
  isSelfContained: true,
  only: { placement: 'embedded', because: 'it creates a whole cluster of embedded nodes' },
};

const TEST_CLUSTER: Partial<Program> = {
  isSelfContained: true,
  only: { placement: 'embedded', security: 'plain', because: 'a test cluster runs in one process, without TLS' },
};

const BESIDE_PROGRAM: Partial<Program> = {
  only: { placement: 'remote', because: 'an application can attach only to the funknode program' },
};

/** test/e2e/applications/example-servers.test.ts checks what these servers do. */
const SERVER: Partial<Program> = { port: 8080, prints: [] };

/**
 * The programs that need special handling. Any other file directly in examples/ runs without arguments, and must print
 * `done` last.
 */
const SPECIAL: Readonly<Record<string, Partial<Program>>> = {
  'examples/client.ts': { args: '10.0.0.1', interruptAfter: 'synced:', prints: [/^status: n1 is \w+/mu] },
  ...Object.fromEntries(['chat', 'express', 'fastify', 'ws'].map((name) => [`examples/${name}.ts`, SERVER])),
  'examples/recipes.ts': { args: '10.0.0.1:2379' },
  'examples/demo/demo.ts': {
    args: '--rate 60 --seconds 4',
    prints: [/^Result: (\d+) increments were acknowledged, the store holds \1\b/mu],
    isSelfContained: true,
    only: {
      placement: 'embedded',
      security: 'plain',
      because: 'it starts three applications at once, and has no step in which the first could issue a token',
    },
  },
};

/** Returns all programs in the checkout at `root`. */
export function readPrograms(root: string): Program[] {
  const blocks = readBlocks(root);
  const savingSteps = SESSIONS.flatMap(({ steps }) => steps).filter(({ saveAs }) => saveAs !== undefined);
  const skipped = new Set([...savingSteps, ...EXCLUDED_BLOCKS].flatMap((selector) => findBlocks(blocks, selector)));
  const printed = blocks
    .filter((block) => block.kind === 'program' && !skipped.has(block))
    .map(({ name, language, text }) => ({
      name,
      file: `manual/${name.replace(/\W/gu, '-')}.${language}`,
      text,
      prints: promisedLines(text),
      ...(text.includes('bootstrap: true') && SELF_CONTAINED),
      ...(text.includes("'funknode/testing'") && TEST_CLUSTER),
      ...(text.includes('ownShards(') && BESIDE_PROGRAM),
      // This is a module rather than a program. test/install/nextjs.test.ts runs it in Next.js.
      ...(text.includes('NEXT_PHASE') && {
        text: `${text}\nconsole.log(await app.get(Counter, 'a').add(7));\nawait node.stop();\n`,
        prints: [/^7$/mu],
      }),
      ...(/new WebSocketServer\(\{\s+(?:port|host)/u.test(text) && SERVER),
      ...(text.includes("runTasks(node, 'relay'") && { ...SELF_CONTAINED, interruptAfter: 'runs here' }),
      ...(text.includes("schedule('tick'") && { ...SELF_CONTAINED, interruptAfter: 'tick at' }),
    }));
  const names = readdirSync(join(root, 'examples')).filter((name) => name.endsWith('.ts'));
  const special = Object.keys(SPECIAL).filter((file) => existsSync(join(root, file)));
  const files = [...new Set([...names.map((name) => `examples/${name}`), ...special])].map((file) => {
    const text = readFileSync(join(root, file), 'utf8');
    return {
      name: file,
      file,
      text,
      prints: [/^done\n$(?!.)/msu],
      ...(createsNode(text) && SELF_CONTAINED),
      ...SPECIAL[file],
    };
  });
  return [...printed, ...files];
}

function createsNode(text: string): boolean {
  return text.includes('new FunkNode(');
}

/**
 * Returns the expected output lines. Each is declared by a `// prints: …` comment after a `console.log` call, in which
 * `…` matches anything.
 */
function promisedLines(text: string): RegExp[] {
  const escaped = (part: string): string => part.replace(/[.*+?^${}()|[\]\\]/gu, '\\$&');
  return [...text.matchAll(/console\.log\(.*\); \/\/ prints: (.*)$/gmu)].map(
    ([, line = '']) => new RegExp(`^${line.split('…').map(escaped).join('.*')}$`, 'mu'),
  );
}

/** Runs a program in a cell. `project` must have been created by `createExampleProject`. */
export async function runProgram(project: string, cell: Cell, program: Program): Promise<void> {
  using machine = new Machine(project, cell);
  const command = `${await prepare(machine, project, cell, program)} ${program.args ?? ''}`;
  const responds = `curl -s -o /dev/null --retry 60 --retry-delay 1 --retry-connrefused http://10.0.0.1:${program.port}/`;
  const untilDone = program.port === undefined ? command : `${command} & ${responds} && kill -INT $! && wait $!`;
  const script =
    program.interruptAfter === undefined
      ? untilDone
      : `: >example.log; ${command} >example.log & echo $! >example.pid
         background await example '${program.interruptAfter}'; kill -INT $!; wait $!; cat example.log`;
  const outcome = await machine.run(script);
  const missing = program.prints.filter((line) => !line.test(outcome.out));
  const errors = withoutSlowMachineWarnings(outcome.errors)
    .replace(program.warns ?? '', '')
    .replace(IS_SOAK ? OPEN_PORTS_WARNING : OPERATOR_WARNINGS, '');
  if (outcome.code !== 0 || errors !== '' || missing.length > 0)
    assert.fail(`${missing.map((line) => `not printed: ${line}\n`).join('')}${await machine.report(script, outcome)}`);
}

/** Starts what the program needs, and returns the command that runs it. */
async function prepare(machine: Machine, project: string, cell: Cell, program: Program): Promise<string> {
  const { text, file, isSelfContained } = program;
  const built = join(project, 'out', file.replace(/\.ts$/u, '.js'));
  const isEmbedded = cell.placement === 'embedded';
  if (isSelfContained === true || (createsNode(text) && isEmbedded)) return `node ${built}`;

  if (createsNode(text)) {
    // The example's node must own all shards, as it does when it runs alone.
    const [, shards] = /\bshards: (\d+)/u.exec(text) ?? [];
    const count = shards !== undefined && { shards: Number(shards) };
    await machine.startCluster({ nodes: 1, settings: { zeroconf: true, 'no-shards': true, ...count } });
    if (cell.security === 'secured') machine.env['EXAMPLE_TOKEN'] = await machine.createToken();
    return `node ${built}`;
  }
  if (isEmbedded && /\b(?:openClusterReader|coordination)\(/u.test(text)) {
    machine.env['EXAMPLE_PROGRAM'] = built;
    return `node ${join(project, 'variant', 'with-embedded-node.js')}`;
  }
  // A cluster reader looks for the shop, which only an application can serve. Other clients call either an
  // application's node or the `funknode` program.
  const needsShop = text.includes('openClusterReader(');
  await machine.startCluster({ nodes: 1, application: needsShop || isEmbedded ? 'shop-application.js' : undefined });
  if (cell.security === 'plain' || /from '(?:funknode|\.\.\/src)/u.test(text)) return `node ${built}`;
  // A gRPC client that does not use this package reads the certificate from files.
  const files = ['CACERT', 'KEY', 'CERT'].map((name) => `readPem(process.env.ETCDCTL_${name})`);
  // grpc-js would send the IP address as the TLS server name, which Node.js rejects. The certificate is still
  // checked against the address.
  const verify = `{ checkServerIdentity: (_, certificate) => checkServerIdentity('10.0.0.1', certificate) }`;
  const channel = `createSsl(${files.join(', ')}, ${verify}), { 'grpc.ssl_target_name_override': 'funknode' }`;
  const secured = `import { checkServerIdentity } from 'node:tls';\n${readFileSync(built, 'utf8').replace('createInsecure()', channel)}`;
  writeFileSync(join(machine.home, 'client.mjs'), `import { readFileSync as readPem } from 'node:fs';\n${secured}`);
  return 'node client.mjs';
}
