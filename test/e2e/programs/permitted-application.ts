/** Embeds a node with the given options, uses its store and, if asked, an entity. Prints `ran`, or the error that it caught. */
import { Entity, entities } from '../../../src/entities.ts';
import { FunkNode, type NodeOptions } from '../../../src/index.ts';

class Counter extends Entity {
  state = { count: 0 };

  add(): number {
    return ++this.state.count;
  }
}

const { hasEntities, ...options } = JSON.parse(process.argv[2] ?? '') as NodeOptions & { hasEntities?: boolean };
const node = new FunkNode({ interface: '127.0.0.1', bootstrap: true, ...options });
try {
  const app = hasEntities ? entities(node, { Counter }) : undefined;
  await node.start();
  await node.ready();
  await node.kv.put('order', 'paid');
  await app?.get(Counter, 'hits').add();
  console.log('ran');
} catch (error) {
  console.log(`caught: ${(error as Error).message}`);
}
await node.stop();
