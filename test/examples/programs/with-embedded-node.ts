/** Runs the example named by `EXAMPLE_PROGRAM` inside an application that embeds a node and serves the shop. */
import assert from 'node:assert/strict';
import { embeddedNode } from './embedded-node.ts';
import { serveShop } from './shop-servers.ts';

assert.ok(embeddedNode !== undefined);
const closeShop: () => void = await serveShop(embeddedNode);
await import(process.env['EXAMPLE_PROGRAM'] ?? '');
await embeddedNode.stop();
closeShop();
