/** An application with an embedded node that serves the shop for the remote client examples. */
import { node } from './application.ts';
import { serveShop } from './shop-servers.ts';

await serveShop(node);
