/** Tests the names under which the console shows nodes. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { actionsFor } from '../../../../src/servers/console/view/actions.ts';
import { filterMemberRows, sortMemberRows, toMemberRows } from '../../../../src/servers/console/view/member-rows.ts';
import { nodeLabels } from '../../../../src/servers/console/view/node-labels.ts';
import { fakePicture } from './cluster-states.ts';

const A = '3fa9c0de11223344';
const B = '3fa9c1ff55667788';
const C = 'b70e5d2a99aabbcc';

const membersOn = (
  hosts: Readonly<Record<string, string>>,
): { name: string; status: 'alive'; tags: Record<string, string> }[] =>
  Object.entries(hosts).map(([name, host]) => ({
    name,
    status: 'alive',
    tags: host === '' ? {} : { 'fn.host': host },
  }));
const shown = (hosts: Readonly<Record<string, string>>): string[] =>
  Object.keys(hosts).map(nodeLabels(membersOn(hosts)).of);

describe('node labels', () => {
  it('replace a generated ID with the host name, and keep a chosen ID', () => {
    assert.deepEqual(shown({ [A]: 'pi1', kitchen: 'pi2', cafe: 'pi3', [C]: '' }), ['pi1', 'kitchen', 'cafe', C]);
  });

  it('add as much of the ID as distinguishes the nodes on one host', () => {
    assert.deepEqual(shown({ [A]: 'pi1', [C]: 'PI1', [B]: 'pi2' }), ['pi1 (3fa9)', 'PI1 (b70e)', 'pi2']);
    assert.deepEqual(shown({ [A]: 'pi1', [B]: 'pi1' }), ['pi1 (3fa9c0)', 'pi1 (3fa9c1)']);
    assert.deepEqual(shown({ [A]: 'pi1', kitchen: 'pi1' }), ['pi1 (3fa9)', 'kitchen']);
  });

  it("do not let a host name pass for another node's ID", () => {
    assert.deepEqual(shown({ [A]: 'kitchen', kitchen: '', [B]: C }), ['kitchen (3fa9)', 'kitchen', `${C} (3fa9)`]);
  });

  it('ignore a tag that is not a host name', () => {
    for (const host of ['<b>pi1</b>', 'pi1 (3fa9)', 'pi1\n', 'pi\u202e1', '$&', 'a'.repeat(64)])
      assert.deepEqual(shown({ [A]: host }), [A], host);
  });

  it('replace the IDs of known nodes in a sentence, but not in keys or other names', () => {
    const { inText } = nodeLabels(membersOn({ [A]: 'pi1', [B]: 'pi2' }));
    assert.equal(inText(`${A} replaces ${C}, and follows ${B}.`), `pi1 replaces ${C}, and follows pi2.`);
    const others = `jobs/${A} web-${A} ${A}0 ${A}.log`;
    assert.equal(inText(others), others);
  });

  it('sort and filter the members, whose commands keep the ID', () => {
    const members = membersOn({ [A]: 'pi3', [B]: 'pi2', [C]: 'pi1' });
    const rows = sortMemberRows(toMemberRows(fakePicture({ id: A, leader: A, members })), {
      column: 'name',
      isDown: false,
    });
    const found = (text: string): string[] => filterMemberRows(rows, text).map(({ name }) => name);
    assert.deepEqual(found(''), [C, B, A]);
    for (const text of ['pi1', 'name:pi1', 'b70e', `name:${C}`]) assert.deepEqual(found(text), [C], text);
    assert.equal(
      actionsFor(rows[0] ?? assert.fail(), fakePicture({ id: A, leader: A, members })).at(-1)?.command,
      `funkctl node rm ${C}`,
    );
  });
});
