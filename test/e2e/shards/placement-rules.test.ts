/** Tests what an operator learns about placement rules that cannot be met. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { freshClusterName, Scratch, settled } from '../support/node-process.ts';
import { funkctlInProcess } from '../support/program-runs.ts';

const LABEL = 'node.kubernetes.io/instance-type';

it('a mistyped rule gets a warning when it is set and from check, and a Kubernetes label is accepted', async () => {
  await using scratch = new Scratch();
  const args = ['--bootstrap', '--tag', 'disk=ssd', '--tag', `${LABEL}=m6i.2xlarge`];
  const node = scratch.start({ id: 'n1', cluster: freshClusterName(), args });
  await settled([node]);
  const avoid = async (verb: string, rule: string): Promise<string> => {
    const { code, stderr } = await funkctlInProcess(node, 'shards', verb, '--avoid', rule);
    assert.equal(code, 0, stderr);
    return stderr;
  };
  const check = async (): Promise<string> => (await funkctlInProcess(node, 'check')).stdout;

  assert.match(await avoid('set', '0-99=disk!=SSD'), /Warning: The avoid rule 0-99=disk!=SSD cannot be met/);
  assert.match(await check(), /WARNING +placement: The avoid rule 0-99=disk!=SSD cannot be met/);
  assert.equal(await avoid('unset', '0-99=disk!=SSD'), '');
  assert.match(await avoid('set', '0-99=disk=SSD'), /Warning: No node matches disk=SSD/);
  assert.equal(await avoid('set', `0-99=${LABEL}!=m6i.2xlarge`), '');
  assert.match(await check(), /OK +placement/);
  assert.match(await avoid('set', `7=${LABEL}!=m6i.4xlarge`), /rule 7=\S+4xlarge cannot be met/);

  for (const selector of ['standbys:zone=a', 't='.padEnd(401, 'x')]) {
    const { code, stderr } = await funkctlInProcess(node, 'shards', 'set', '--avoid', `0=${selector}`);
    assert.notEqual(code, 0);
    assert.match(stderr, /a selector must have the form .* at most 400 bytes/);
  }
});
