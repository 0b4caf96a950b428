/**
 * A process of the webhook service, which prints its calls. The arguments are the package's directory, and the node's
 * options and a `WebhookPlan` as JSON. A worker delivers events, and an operator changes customers at random.
 */
import { createHash } from 'node:crypto';
import { writeSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { TaskRecord, TaskStore } from '../../../src/tasks.ts';
import { type Cursor, type Customer, deliverEvents } from '../../tasks/webhook-service.ts';
import type { Call } from '../applications/support/webhook-recorder.ts';

export interface WebhookPlan {
  /** It is 0 or 1 for an operator. */
  readonly operator?: number;
  /** If set, the operator calls these nodes, and has none of its own. */
  readonly endpoints?: readonly string[];
  /** Whether the operator edits with `get` and `put`, and writes the store directly, which the recorder must notice. */
  readonly isCareless?: boolean;
  readonly url: string;
  readonly seed: number;
}

const CUSTOMERS = 12;
const LOOPS = 3;
const [root = '', optionsText = '', planText = ''] = process.argv.slice(2);
const options = JSON.parse(optionsText);
const { operator, endpoints, isCareless = false, url, seed } = JSON.parse(planText) as WebhookPlan;
const load = createRequire(join(root, 'package.json'));
const { FunkNode } = load('funknode') as typeof import('../../../src/index.ts');
const { connectKv, secretCredentials } = load('funknode/client') as typeof import('../../../src/client.ts');
const { runTasks, taskStore } = load('funknode/tasks') as typeof import('../../../src/tasks.ts');

const print = (line: string): unknown => writeSync(1, `${line}\n`);
const now = (): number => Number(process.hrtime.bigint()) / 1e6;
const counter = { value: 0 };
const random = (limit: number): number =>
  createHash('sha256')
    .update(`${seed} ${operator} ${counter.value++}`)
    .digest()
    .readUInt32BE() % limit;

async function record<Result>(
  known: Omit<Call, 'outcome' | 'from' | 'to'>,
  action: () => Promise<Result>,
  describe: (result: Result) => Partial<Call> = () => ({}),
): Promise<Result> {
  const from = now();
  try {
    const result = await action();
    print(JSON.stringify({ ...known, ...describe(result), outcome: 'done', from, to: now() }));
    return result;
  } catch (error) {
    const isRefused = ['FUNK_TASK_NOT_FOUND', 'FUNK_TASK_STOPPED', 'FUNK_TASK_CONFLICT'].includes(Object(error).code);
    print(JSON.stringify({ ...known, outcome: isRefused ? 'refused' : 'unknown', from, to: now(), error: `${error}` }));
    throw error;
  }
}

function describeRecord(found: TaskRecord<Customer | undefined, Cursor> | undefined): Partial<Call> {
  if (found === undefined) return {};
  return { account: found.config?.account ?? 'no config', topics: found.config?.topics, ticket: found.state?.ticket };
}

/** Only one loop creates each key, because `put` would replace a customer that another has just created. */
async function operate(hooks: TaskStore<Customer, Cursor>, loop: number, abandoned: Set<string>): Promise<unknown> {
  const at = random(CUSTOMERS);
  const key = `customer-${at}`;
  const id = `${operator}.${counter.value}`;
  const found = await record({ call: 'get', key }, () => hooks.get(key), describeRecord);
  if (found === undefined) {
    if (at % (2 * LOOPS) !== loop || abandoned.has(key)) return undefined;
    // If the outcome remains unknown, the write could still replace a later customer.
    abandoned.add(key);
    await record({ call: 'put', key, account: id }, () => hooks.put(key, { url, account: id, topics: [] }));
    return abandoned.delete(key);
  }
  const choice = random(20);
  if (choice === 0) return await record({ call: 'delete', key }, () => hooks.delete(key));
  if (choice < 3) {
    await record({ call: 'pause', key }, () => hooks.pause(key)).catch(() => undefined);
    await sleep(200);
    return await record({ call: 'resume', key }, () => hooks.resume(key));
  }
  if (choice < 9) {
    const cursor = { position: random(1_000), ticket: id };
    return await record<unknown>({ call: 'rewind', key, ticket: id }, () =>
      isCareless ? kv.put(`funknode-tasks/hooks/state/${key}`, JSON.stringify(cursor)) : hooks.setState(key, cursor),
    );
  }
  const change = async (customer: Customer): Promise<Customer> => {
    await sleep(random(40));
    return { ...customer, topics: [...customer.topics, id] };
  };
  const overwrite = async (): Promise<Customer> => {
    const customer = await change(found.config);
    await hooks.put(key, customer);
    return customer;
  };
  const edit = isCareless ? overwrite : () => hooks.update(key, change);
  return await record({ call: 'update', key, topic: id }, edit, ({ account, topics }) => ({ account, topics }));
}

const node = endpoints === undefined ? new FunkNode(options) : undefined;
const kv =
  node?.kv ?? connectKv(endpoints ?? [], 'secret' in options ? { credentials: secretCredentials(options.secret) } : {});
const stopping = new AbortController();
process.once('SIGTERM', () => stopping.abort());
const stopped = new Promise((resolve) => stopping.signal.addEventListener('abort', resolve));

if (node !== undefined && operator === undefined) {
  const deliver = deliverEvents({
    pollMs: 1_000,
    lastPosition: () => Number.MAX_SAFE_INTEGER,
    post: async ({ key, customer }) => {
      const response = await fetch(customer.url, { method: 'POST', body: key });
      await response.bytes();
      return response.ok;
    },
  });
  runTasks<Customer, Cursor>(node, 'hooks', 'stored', (run) => {
    const known = { key: run.key, account: run.config.account };
    const state: typeof run.state = {
      get: () => record({ call: 'load', ...known }, run.state.get, (cursor) => ({ ticket: cursor?.ticket })),
      set: (cursor) => record({ call: 'save', ...known, ticket: cursor?.ticket }, () => run.state.set(cursor)),
    };
    return deliver({ ...run, state });
  });
}
await node?.start();
await node?.ready();
print('started - -');
if (operator !== undefined) {
  const hooks = taskStore<Customer, Cursor>(node ?? kv, 'hooks');
  const abandoned = new Set<string>();
  const runLoop = async (loop: number): Promise<void> => {
    for (; !stopping.signal.aborted; await sleep(30)) await operate(hooks, loop, abandoned).catch(() => undefined);
  };
  await Promise.all(Array.from({ length: LOOPS }, (_, at) => runLoop(operator * LOOPS + at)));
  for (let at = 0; at < CUSTOMERS; at++)
    await record({ call: 'get', key: `customer-${at}` }, () => hooks.get(`customer-${at}`), describeRecord);
}
await stopped;
await (node?.stop() ?? kv.close());
process.exit();
