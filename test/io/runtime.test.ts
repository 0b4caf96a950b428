import assert from 'node:assert/strict';
import { it } from 'node:test';
import { assertSupportedRuntime } from '../../src/io/runtime.ts';

it('the runtime check accepts supported runtimes, and names an unsupported one in its error', () => {
  const node = '24.3.0';
  for (const versions of [
    { node: '26.0.0' },
    { node: '28.1.0' },
    { node, bun: '1.10.0-canary.1' },
    { node, deno: '3.0.0' },
  ])
    assertSupportedRuntime('node', versions);
  assertSupportedRuntime('client', { node, bun: '1.3.14' });
  const refused = [
    [{ node: '25.9.0' }, /at least Node\.js 26\.0\.0, .* this runtime is Node\.js 25\.9\.0$/],
    [{ node: '18.20.8' }, /is Node\.js 18\.20\.8$/],
    [{ node, bun: '1.3.14' }, /is Bun 1\.3\.14$/],
    [{ node, deno: '1.46.3' }, /is Deno 1\.46\.3$/],
    [{}, /is none of them$/],
  ] as const;
  for (const [versions, message] of refused)
    assert.throws(() => assertSupportedRuntime('node', versions), { code: 'FUNK_UNSUPPORTED_RUNTIME', message });
});
