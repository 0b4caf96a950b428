/** Measures the heap of a process whose entity calls itself from a timer, as a game loop does. */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { Entity, entities } from '../src/entities.ts';
import { FunkNode } from '../src/index.ts';
import { parseOptions } from './lib/options.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import { print, printHead } from './lib/report.ts';

const options = parseOptions({
  ticks: { fallback: 1_000_000, least: 1_000, most: 100_000_000 },
  /** Every nth tick changes the state. */
  save: { fallback: 100, least: 1, most: 100_000_000 },
});
const SAMPLES = 10;

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc') as () => void;

function run(node: FunkNode, onEnd: () => void, onError: (error: unknown) => void): void {
  class Game extends Entity {
    state = 0;
    tick(count: number): void {
      if (count % options.save === 0) this.state = count;
      if (count % Math.floor(options.ticks / SAMPLES) === 0) {
        collectGarbage();
        print(`${count} ticks: ${(process.memoryUsage().heapUsed / 1e6).toFixed(2)} MB of heap`);
      }
      // `setTimeout` keeps the same context, but would take a millisecond for each tick.
      if (count < options.ticks) setImmediate(() => game.tick(count + 1).catch(onError));
      else onEnd();
    }
  }
  const game = entities(node, { Game }, { onError }).get(Game, 'game');
  game.tick(1).catch(onError);
}

await inOwnNetwork(async () => {
  printHead('an entity that calls itself from a timer');
  await using node = new FunkNode({ interface: '127.0.0.1', inMemory: true, bootstrap: true });
  await node.start();
  await new Promise<void>((resolve, reject) => run(node, resolve, reject));
});
