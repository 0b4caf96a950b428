/** An application that knows nothing about security. Its argument is its node's options as JSON. */
import { once } from 'node:events';
import { FunkNode, formatEndpoint, type NodeOptions } from '../../../src/index.ts';
import { coordination } from '../../../src/recipes.ts';

const stopRequested = once(process, 'SIGTERM');
await using node = new FunkNode(JSON.parse(process.argv[2] ?? '') as NodeOptions, { logger: console });
await node.start();
await node.ready();
const management = node.endpoints('clusterfunk.management').get(node.id);
await coordination(node, { namespace: 'shop' }).counter('starts').add(1);
console.log(`ready ${management && formatEndpoint(management)}`);
await stopRequested;
