/** Logs in with a password that has a bcrypt hash, which makes the node start its bcrypt thread. */
import * as assert from 'node:assert';
import { FunkNode, formatEndpoint, type NodeOptions } from 'funknode';

const PASSWORD = 'pässwörd';
const HASH = '$2b$05$abcdefghijklmnopqrstuuZVEMa1pjhlynBQ1qXmSvGBJpN9h1w8G';

const node = new FunkNode({ ...(JSON.parse(process.env['EXAMPLE_OPTIONS'] ?? '{}') as NodeOptions), bootstrap: true });
await node.start();
await node.ready();
const address = formatEndpoint(node.view().endpoints.get('ep.client') ?? assert.fail('there is no client endpoint'));
const requests = {
  'user/add': { name: 'root', hashedPassword: btoa(HASH) },
  'user/grant': { user: 'root', role: 'root' },
  enable: {},
  authenticate: { name: 'root', password: PASSWORD },
};
for (const [path, request] of Object.entries(requests)) {
  const response = await fetch(`http://${address}/v3/auth/${path}`, { method: 'POST', body: JSON.stringify(request) });
  console.log(await response.text());
}
await node.stop();
