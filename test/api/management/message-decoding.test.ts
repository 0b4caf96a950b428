/** Tests what the management messages need from protobufjs, whose decoder changes between its major versions. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import * as fc from 'fast-check';
import { TooLargeError } from '../../../src/api/kv/kv-errors.ts';
import { serviceDefinition } from '../../../src/api/management/service-definition.ts';

const query = serviceDefinition('funk.v1.Node')['Query'] ?? assert.fail();
/** The field `nodes` of a query, with an empty name. */
const EMPTY_NODE = query.requestSerialize({ nodes: [''] });
const nodes = (count: number): Buffer => Buffer.alloc(count * EMPTY_NODE.length, EMPTY_NODE);

it('a string with a lone surrogate does not make its message unreadable', () => {
  for (const rest of ['b', 'b'.repeat(1_000)]) {
    const { name } = query.requestDeserialize(query.requestSerialize({ name: `a\ud800${rest}` })) as { name: string };
    assert.match(name, new RegExp(`^a\ufffd+${rest}$`));
  }
});

it('the item limit holds at its edge, whichever wire types the fields before a list have', async () => {
  const bytes = (length: number) => fc.array(fc.nat(255), { minLength: length, maxLength: length });
  const field = fc
    .tuple(
      // A string, bytes, a boolean, a number and an unknown field.
      fc.constantFrom(1, 2, 5, 6, 15),
      fc.oneof(
        fc.nat(127).map((value) => [0, value]),
        bytes(8).map((value) => [1, ...value]),
        bytes(4).map((value) => [5, ...value]),
      ),
    )
    .map(([id, [wireType = 0, ...value]]) => Buffer.from([id * 8 + wireType, ...value]));
  await fc.assert(
    fc.property(fc.array(field, { maxLength: 5 }), (fields) => {
      const read = (count: number): unknown => query.requestDeserialize(Buffer.concat([...fields, nodes(count)]));
      assert.equal((read(10_000) as { nodes: string[] }).nodes.length, 10_000);
      assert.throws(() => read(10_001), TooLargeError);
    }),
    { numRuns: 30 },
  );
});
