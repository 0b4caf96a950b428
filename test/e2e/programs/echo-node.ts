/**
 * A process that runs a node with an echo service. Its arguments are the node ID, the data directory, the cluster name,
 * and the address to join (or `create`).
 */
import { FunkNode, formatEndpoint } from '../../../src/index.ts';
import { EchoServer } from '../../routing/client/echo-server.ts';

const [id = '', dataDir = '', clusterName = '', join = ''] = process.argv.slice(2);
const server = await new EchoServer(id).start();
const node = new FunkNode({
  clusterName,
  nodeId: id,
  dataDir,
  interface: '127.0.0.1',
  shards: 64,
  thread: 'caller',
  ...(join === 'create' ? { bootstrap: true } : { join }),
});
node.subscribe((event) => {
  if (event.kind !== 'stopped') return;
  process.stderr.write(`${id} stopped: ${event.reason}\n`);
  process.exit(1);
});
await node.start();
await node.setEndpoint('echo', { host: '127.0.0.1', port: server.port });
const { endpoints } = node.view();
const at = (tag: string): string => formatEndpoint(endpoints.get(tag) ?? { host: '', port: 0 });
process.stdout.write(`${JSON.stringify({ serf: at('ep.serf'), management: at('ep.clusterfunk.management') })}\n`);
// Standard input closes when the test ends or wants this process to stop.
process.stdin.on('end', () => process.exit(0)).resume();
