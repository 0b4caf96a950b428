/** `funkctl query`: sends a query and prints acks and responses as they arrive. */
import { withNode } from '../connection.ts';
import { EXIT_USAGE, ExitError } from '../exit-codes.ts';
import { type GlobalOptions, tagFilter } from '../options.ts';
import { printJson, printLine } from '../output.ts';

export interface QueryArguments {
  readonly name: string;
  readonly payload: string;
  readonly node: readonly string[];
  readonly tag: readonly string[];
  readonly ack: boolean;
  readonly relayFactor: string;
  readonly wait?: number;
}

export async function queryMembers(query: QueryArguments, options: GlobalOptions): Promise<void> {
  const { name, payload, node, tag, ack, relayFactor, wait } = query;
  if (!/^[0-5]$/.test(relayFactor)) throw new ExitError(EXIT_USAGE, `--relay-factor ${relayFactor}: expected 0 to 5`);
  const tags = Object.fromEntries(tag.map(tagFilter));
  const request = {
    name,
    payload: Buffer.from(payload),
    nodes: node,
    tags,
    wantsAck: ack,
    relayFactor: Number(relayFactor),
  };
  await withNode(options, async (client) => {
    if (!options.json) printLine(`Query '${name}' dispatched`);
    for await (const message of client.query({ ...request, ...(wait === undefined ? {} : { timeoutMs: wait }) })) {
      if (message.kind === 'response') {
        const text = Buffer.from(message.payload).toString();
        if (options.json) printJson({ kind: message.kind, from: message.from, payload: text }, 'line');
        else printResponse(message.from, text);
      } else if (options.json) printJson(message, 'line');
      else if (message.kind === 'ack') printLine(`Ack from '${message.from}'`);
      else {
        printLine(`Total Acks: ${message.acks}`);
        printLine(`Total Responses: ${message.responses}`);
      }
    }
  });
}

/** Indents the continuation lines of a response, so that they cannot be mistaken for another member's response. */
function printResponse(from: string, text: string): void {
  const [first, ...rest] = text.replace(/\r?\n$/, '').split(/\r?\n/);
  printLine(`Response from '${from}': ${first}`);
  for (const line of rest) printLine(`  | ${line}`);
}
