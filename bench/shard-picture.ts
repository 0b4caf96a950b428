/**
 * Draws how shards move as nodes join and leave. Each shard map is a row with one cell per shard in its owner's color,
 * and shards that have just moved are marked. `npm run picture` writes shards.svg, using the same planner as real
 * nodes.
 */
import { writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import type { Boot, NodeId } from '../src/model/ids.ts';
import type { Owner } from '../src/model/shards/shard-map.ts';
import { type Plan, planShards, scatteredOrder } from '../src/core/sharding/sharding.ts';

const SHARDS = 120;
/** The nodes in each successive map, with one letter per node. */
const STORY = ['a', 'ab', 'abc', 'abcd', 'abcde', 'abde', 'abcde', 'bcde', 'bde', 'abde'];
const COLOURS: Readonly<Record<string, string>> = {
  a: '#4477aa',
  b: '#66ccee',
  c: '#228833',
  d: '#ccbb44',
  e: '#ee6677',
};
const CELL = 7;
const ROW = 40;
const LEFT = 12;
const WIDTH = SHARDS * CELL + 2 * LEFT;

interface Step {
  readonly title: string;
  readonly plan: Plan;
  readonly moved: ReadonlySet<number>;
}

const steps = play();
const path = fileURLToPath(new URL('../../docs/internals/shards.svg', import.meta.url));
writeFileSync(path, draw(steps));
process.stdout.write(`${steps.map(({ title }) => title).join('\n')}\nwritten to docs/internals/shards.svg\n`);

function play(): Step[] {
  const told: Step[] = [];
  let previous: Plan | undefined;
  let lastWorkerId = 0;
  for (const [i, nodes] of STORY.entries()) {
    const before = STORY[i - 1] ?? '';
    // A node that rejoins is a new process with a different boot number.
    const candidates = [...nodes].map((node) => ({ node: node as NodeId, boot: bootOf(node, i) }));
    const request = { shardCount: SHARDS, previous, candidates, workerIds: { last: lastWorkerId } };
    const plan = planShards(request);
    if (plan === undefined) throw new Error('there must be at least one node');
    lastWorkerId = Math.max(lastWorkerId, ...plan.owners.map(({ workerId }) => workerId));
    const moved = movedBetween(previous, plan);
    told.push({ title: titleOf(before, nodes, moved.size), plan, moved });
    previous = plan;
  }
  return told;
}

/** Derives the boot number from the map in which the node most recently joined. */
function bootOf(node: string, at: number): Boot {
  let since = at;
  while (since > 0 && STORY[since - 1]?.includes(node)) since -= 1;
  return (since + 1) as Boot;
}

function movedBetween(before: Plan | undefined, after: Plan): Set<number> {
  const moved = new Set<number>();
  for (let shard = 0; before !== undefined && shard < SHARDS; shard++) {
    if (ownerOf(before, shard).node !== ownerOf(after, shard).node) moved.add(shard);
  }
  return moved;
}

function ownerOf({ owners, ownerOf: places }: Plan, shard: number): Owner {
  return owners[places[shard] ?? 0] as Owner;
}

function titleOf(before: string, nodes: string, moved: number): string {
  if (before === '') return `${nodes} starts alone with ${SHARDS} shards`;
  const came = [...nodes].filter((node) => !before.includes(node));
  const went = [...before].filter((node) => !nodes.includes(node));
  const what = came.length > 0 ? `${came.join()} joins` : `${went.join()} leaves`;
  return `${what}: ${moved} of ${SHARDS} shards move`;
}

/** Draws a single path with one vertical stroke per shard, which is much smaller than one rectangle per shard. */
function drawCells(shards: readonly number[], y: number, height: number, color: string | undefined): string {
  const order = scatteredOrder(SHARDS);
  const strokes = shards
    .map((shard) => `M${LEFT + order.indexOf(shard) * CELL + (CELL - 1) / 2} ${y}v${height}`)
    .join('');
  return strokes === '' ? '' : `<path d="${strokes}" stroke="${color}" stroke-width="${CELL - 1}"/>`;
}

function draw(rows: readonly Step[]): string {
  const height = rows.length * ROW + 10;
  const strips = rows.map(({ title, plan, moved }, row) => {
    const top = row * ROW;
    const text = `<text x="${LEFT}" y="${top + 16}">${title}</text>`;
    const shards = Array.from({ length: SHARDS }, (_, shard) => shard);
    const cells = plan.owners.map(({ node }) => {
      const owned = shards.filter((shard) => ownerOf(plan, shard).node === node);
      return drawCells(owned, top + 24, 12, COLOURS[node]);
    });
    return `${text}${drawCells([...moved], top + 20, 3, '#222')}${cells.join('')}`;
  });
  return `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${WIDTH} ${height}" font-family="sans-serif" font-size="12" fill="#222">
<rect width="${WIDTH}" height="${height}" fill="#fff"/>
${strips.join('\n')}
</svg>
`;
}
