/** An application that embeds a node, and prints a line for each of its gossip events. Its argument is the options. */
import { FunkNode, type NodeOptions } from '../../src/index.ts';
import { type Sighting, sightingOfEvent } from './sightings.ts';

const node = new FunkNode(JSON.parse(process.argv[2] ?? '{}') as NodeOptions);
node.subscribe((event) => {
  const sighting: Sighting | undefined = sightingOfEvent(event);
  if (sighting !== undefined) console.log(`sighting ${sighting}`);
});
process.once('SIGINT', () => void node.stop());
await node.start();
