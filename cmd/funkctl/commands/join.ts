/** `funkctl join`: makes a node join the members at the given gossip addresses. */
import { CallRefusedError, type ManagementClient } from '../../../src/client.ts';
import { invalidEndpointMessage, parseEndpoint } from '../../../src/model/endpoint.ts';
import { withNode } from '../connection.ts';
import { EXIT_REFUSED, ExitError } from '../exit-codes.ts';
import type { GlobalOptions } from '../options.ts';
import { printable, printJson, printLine, printNotice } from '../output.ts';

const GOSSIP_PORT = 7946;

export async function joinAddresses(addresses: readonly string[], options: GlobalOptions): Promise<void> {
  const wrong = addresses.find((address) => (parseEndpoint(address, GOSSIP_PORT)?.port ?? 0) === 0);
  if (wrong !== undefined) throw new ExitError(EXIT_REFUSED, invalidEndpointMessage(wrong));
  const failures = await withNode(options, (client) => join(client, addresses));
  const answered = addresses.length - failures.length;
  for (const failure of failures) printNotice(`${printable(failure)}`);
  if (options.json) return printJson({ asked: addresses.length, answered, failures });
  printLine(`${answered} of ${addresses.length} addresses responded`);
}

/**
 * Resolves with an error message for each address that did not respond, and rejects if none responded. Each address is
 * joined in a separate call, because a call with several addresses reports only how many of them responded.
 */
async function join(client: ManagementClient, addresses: readonly string[]): Promise<readonly string[]> {
  const results = await Promise.allSettled(addresses.map((address) => client.join([address])));
  const errors = results.flatMap((result, at) =>
    result.status === 'rejected' ? [{ address: addresses[at], error: result.reason as Error }] : [],
  );
  const other = errors.find(({ error }) => !isJoinFailure(error));
  if (errors.length === addresses.length && other !== undefined) throw other.error;
  const failures = errors.map(({ address, error }) =>
    isJoinFailure(error) ? error.message : `${address}: ${error.message}`,
  );
  if (errors.length === addresses.length) throw new ExitError(EXIT_REFUSED, printable(failures.join('; ')));
  return failures;
}

/** Returns true for a join failure, whose message already starts with the address. */
function isJoinFailure(error: Error): boolean {
  return error instanceof CallRefusedError && error.reason === 'FUNK_JOIN_FAILED';
}
