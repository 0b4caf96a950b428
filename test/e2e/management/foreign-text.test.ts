/** Tests that names, tags and payloads from other machines are escaped in the log and in the output of `funkctl`. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { describe, it } from 'node:test';
import { parseEndpoint } from '../../../src/model/endpoint.ts';
import { freePort } from '../../support/ports.ts';
import { SerfOnSockets } from '../../peers/serf-on-sockets.ts';
import { until } from '../../support/until.ts';
import { HostedProgram } from '../../tools/hosted-program.ts';
import { FUNKCTL, freshClusterName, E2E_TIMEOUT_MS, Scratch } from '../support/node-process.ts';
import { shellWord } from '../../../src/model/text/printed-text.ts';

/** This string clears the screen in two ways, starts a new line, and reverses the text that follows. */
const HOSTILE = 'x\u001b[2J\u009b2J\nFORGED\u202e';
const ESCAPED = String.raw`x\x1b[2J\x9b2J\x0aFORGED\u202e`;
const funkctl = new HostedProgram(FUNKCTL);

function assertOnlyText(output: string, what: string): void {
  assert.doesNotMatch(output, /[\u0000-\u0008\u000b-\u001f\u007f-\u009f\u202e]|^FORGED/m, what);
}

describe('text from other machines', () => {
  it('cannot control the terminal or forge a line, in the text log or in the output of funkctl', async () => {
    await using scratch = new Scratch();
    const gossip = `127.0.0.1:${await freePort()}`;
    const management = `127.0.0.1:${await freePort()}`;
    const ports = ['--serf-endpoint', gossip, '--management-endpoint', management];
    const logging = ['--log-format', 'text', '--log-level', 'debug', '--verbose'];
    const args = ['--bootstrap', ...ports, ...logging, '--event-handler', 'query=cat'];
    const node = scratch.start({ id: 'n1', cluster: freshClusterName(), args });
    const logs = (text: string): Promise<unknown> =>
      until(`the log has ${text}`, () => node.output.includes(text) || node.output, E2E_TIMEOUT_MS);
    await logs('Operational');

    const address = { host: '127.0.0.1', port: await freePort() };
    const member = await SerfOnSockets.start({ name: HOSTILE, address, tags: new Map([[HOSTILE, HOSTILE]]) });
    try {
      await member.join(parseEndpoint(gossip, 0) ?? assert.fail(gossip));
      await logs('FORGED');
      const commands = [
        ['query', HOSTILE, HOSTILE, '--wait', '1s'],
        ['event', HOSTILE],
        ['members', '--tags'],
        ['events'],
        ['rtt', HOSTILE, `${HOSTILE}2`],
        ['force-leave', HOSTILE],
      ];
      for (const command of commands) {
        const { out, err } = await funkctl.run(['--endpoint', management, ...command]);
        assertOnlyText(out + err, command[0] ?? '');
        assert.ok((out + err).includes('x\\x1b[2J'), `${command[0]} shows the name: ${out}${err}`);
      }
      const { out } = await funkctl.run(['--endpoint', management, 'members', '--json']);
      assertOnlyText(out, 'members --json');
      const { members } = JSON.parse(out) as { members: { name: string }[] };
      assert.deepEqual(members.map(({ name }) => name).sort(), ['n1', HOSTILE]);
    } finally {
      await member.close();
    }
    await logs('user event x');
    assertOnlyText(node.output, 'the log');
    assert.ok(node.output.includes(`user event ${ESCAPED}`), node.output);
  });

  it('is quoted as one word in a suggested command, so that the shell reads back the original name', () => {
    for (const name of [
      HOSTILE,
      'C:\\R&D\\a b',
      '"$a" & b',
      "a'; echo b; '",
      '$(echo a) `echo b` \\',
      '',
      '* ~ {a,b} #',
      "\n'; echo b; '\\",
    ]) {
      const command = `set -- ${shellWord(name)}; printf '%s %s' "$#" "$1"`;
      assert.equal(execFileSync('bash', ['-c', command], { encoding: 'utf8' }), `1 ${name}`);
      // In a shell without `$'…'`, such as dash, the word differs but nothing in it is executed.
      assert.match(execFileSync('sh', ['-c', command], { encoding: 'utf8' }), /^1 /);
    }
  });
});
