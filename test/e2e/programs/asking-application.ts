/**
 * A program that embeds a node and constantly checks whether it serves certain shards, both between and during its own
 * work. Its arguments are the `NodeOptions` and the shards, both as JSON.
 *
 * On standard input, `block <ms>` blocks the event loop while the checks continue, and `end` makes the program leave
 * and print the recorded results. It prints `started`, and then `serves` when it first owns a shard.
 */
import { createInterface } from 'node:readline';
import { FunkNode, type NodeOptions } from '../../../src/index.ts';

/**
 * The positive results for one shard under one fencing token. Times are in milliseconds of CLOCK_MONOTONIC, which all
 * processes on a machine share.
 */
export interface OwnershipRecord {
  readonly shard: number;
  readonly epoch: number;
  count: number;
  /** The time just after the first positive check. `lastBefore` is the time just before the last one. */
  firstAfter: number;
  lastBefore: number;
}

/** The time between two rounds of checks, in which the program does other work. */
const BETWEEN_ROUNDS_MS = 2;

const [settings = '{}', shards = '[]'] = process.argv.slice(2);
const asked = JSON.parse(shards) as readonly number[];
const node = new FunkNode(JSON.parse(settings) as NodeOptions);
const told = new Map<string, OwnershipRecord>();

function askOnce(): void {
  for (const shard of asked) {
    const before = node.now();
    const epoch = node.owns(shard)?.epoch;
    const after = node.now();
    if (epoch === undefined) continue;
    if (told.size === 0) process.stdout.write('serves\n');
    const key = `${shard} ${epoch}`;
    const held = told.get(key) ?? { shard, epoch, count: 0, firstAfter: after, lastBefore: before };
    held.count += 1;
    held.lastBefore = before;
    told.set(key, held);
  }
}

await node.start();
process.stdout.write('started\n');
const rounds = setInterval(askOnce, BETWEEN_ROUNDS_MS);
for await (const line of createInterface({ input: process.stdin })) {
  const [word, ms] = line.split(' ');
  if (word !== 'block') break;
  const end = node.now() + Number(ms);
  while (node.now() < end) askOnce();
}
await node.stop();
clearInterval(rounds);
process.stdout.write(`${JSON.stringify([...told.values()])}\n`);
process.exit();
