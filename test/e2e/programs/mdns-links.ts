/**
 * Runs mDNS in a network namespace, and prints what it observes as JSON.
 *
 * - `node ID ADDRESS` announces a node, and prints its peers' addresses. It stops after two minutes.
 * - `query FROM TO MS` sends unicast queries for that long, and prints whether any was answered.
 * - `known ADDRESS` prints the number of known answers in the next query that is sent from the address.
 */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { SeededRandom } from '../../../src/base/random.ts';
import { Discovery } from '../../../src/servers/discovery/discovery.ts';
import { SERVICE_TYPE } from '../../../src/servers/discovery/records.ts';

const [command, first = '', second = '', forMs] = process.argv.slice(2);

function finish(result: unknown): void {
  console.log(JSON.stringify(result));
  process.exit(0);
}

if (command === 'node') {
  const discovery = new Discovery({
    interface: { address: second, name: 'eth0' },
    reach: 'every interface',
    clusterName: 'lan',
    nodeId: first,
    random: new SeededRandom(1),
    onDiscovered: ({ gossip }) => {
      for (const { host } of gossip) console.log(JSON.stringify(host));
    },
  });
  discovery.announce({ serf: { host: second, port: 7946 } });
  await discovery.start();
  setTimeout(() => finish('stopped'), 120_000);
} else if (command === 'query') {
  const socket = createSocket('udp4').bind(0, first);
  await once(socket, 'listening');
  socket.on('message', () => finish(true));
  const labels = SERVICE_TYPE.split('.').flatMap((label) => [label.length, ...Buffer.from(label)]);
  const header = [0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0];
  const typeAndClass = [0, 12, 0, 1];
  const query = Buffer.from([...header, ...labels, 0, ...typeAndClass]);
  setInterval(() => socket.send(query, 5353, second), 200);
  setTimeout(() => finish(false), Number(forMs));
} else {
  const socket = createSocket({ type: 'udp4', reuseAddr: true }).bind(5353, '224.0.0.251');
  await once(socket, 'listening');
  socket.addMembership('224.0.0.251', first);
  socket.on('message', (packet, { address }) => {
    const isQuery = packet.readUInt16BE(2) < 0x8000;
    if (address === first && isQuery) finish(packet.readUInt16BE(6));
  });
}
