/**
 * A node that hosts entities, or with a gossip address as its second argument, one that only calls them. For each line
 * `COUNT BYTES` on stdin, it makes that many calls at once, and prints how they have ended.
 */
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { entities, Entity } from '../../../src/entities.ts';
import { FunkNode } from '../../../src/index.ts';

class Slow extends Entity {
  async measure(text: string): Promise<number> {
    await sleep(200);
    return text.length;
  }
}

const [clusterName, join] = process.argv.slice(2);
const role = join === undefined ? { bootstrap: true } : ({ join: [join], role: 'non-voter', noShards: true } as const);
await using node = new FunkNode({ clusterName, interface: '127.0.0.1', inMemory: true, ...role });
const app = entities(node, { Slow });
await node.start();
await node.ready();
await app.get(Slow, 'first').measure('');
console.log(node.members.find(({ name }) => name === node.id)?.tags.get('ep.serf'));
for await (const line of createInterface({ input: process.stdin })) {
  const [count = 0, bytes = 0] = line.split(' ').map(Number);
  const text = 'x'.repeat(bytes);
  const outcomes: Record<string, number> = {};
  const record = (outcome: string): void => {
    outcomes[outcome] = (outcomes[outcome] ?? 0) + 1;
  };
  const calls: Promise<void>[] = [];
  for (let at = 0; at < count; at++) {
    const call = app.get(Slow, `${at % 50_000}`, { timeoutMs: 120_000 }).measure(text);
    calls.push(
      call.then(
        () => record('done'),
        ({ code }: { code: string }) => record(code),
      ),
    );
  }
  await Promise.all(calls);
  console.log(JSON.stringify(outcomes));
}
