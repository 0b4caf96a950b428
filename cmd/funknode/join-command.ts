/** Prints the command, including a new token, for adding other nodes to a secured cluster. */
import { joinOptions } from '../../src/config/join-options.ts';
import type { NodeConfig } from '../../src/config/node-config.ts';
import { programCommand } from '../../src/config/program-command.ts';
import { type Endpoint, formatEndpoint, parseEndpoint } from '../../src/model/endpoint.ts';
import { localEndpoint } from '../../src/model/node/local-endpoint.ts';
import type { Logger } from '../../src/model/ports/logger.ts';
import type { Log } from './logging.ts';
import { errorMessage } from '../../src/model/text/error-text.ts';

/**
 * Wraps a logger so that `onSecured` is called with the path of the first credential. This event is logged only once in
 * the lifetime of a cluster.
 */
export function interceptSecuredEvent(log: Logger, onSecured: (credential: string) => void): Logger {
  return {
    log: (level, event, fields) => {
      const { credential } = fields;
      if (event === 'secured' && typeof credential === 'string') onSecured(credential);
      else log.log(level, event, fields);
    },
    child: (component) => interceptSecuredEvent(log.child(component), onSecured),
  };
}

/**
 * Explains how to add nodes. The token is printed only on a terminal, because a service's log is stored and read by
 * others.
 */
export async function printJoinCommand(
  log: Log,
  credential: string,
  {
    config,
    gossip,
    management,
    isTerminal,
  }: {
    readonly config: NodeConfig;
    readonly gossip: Endpoint;
    readonly management: Endpoint | undefined;
    readonly isTerminal: boolean;
  },
): Promise<void> {
  log.say('info', 'secured', `the cluster is secured; the root user's credential is in ${credential}`, {
    credential,
  });
  const advice = 'run "funkctl token create" to get a token and the command for adding a node';
  if (!isTerminal) {
    log.say('info', 'secured', advice);
    return;
  }
  try {
    const { connectManagement, readCredential } = await import('../../src/client.ts');
    const { endpoints, ...credentials } = readCredential(credential);
    const published = management ?? parseEndpoint(endpoints[0] ?? '');
    using client = await connectManagement(published ? localEndpoint(config, 'management', published) : '', {
      credentials,
    });
    const { token } = await client.createToken({ nodeRole: 'voter' });
    const { text, onlyHere } = joinOptions(formatEndpoint(gossip), token, config.clusterName);
    const where = onlyHere === undefined ? 'on its machine' : 'on this machine';
    const note = onlyHere === undefined ? '' : `${onlyHere}\n\n`;
    const command = `${programCommand('funknode')} ${text}`;
    process.stdout.write(`\nTo add a node, run this ${where} within 24 hours:\n\n  ${command}\n\n${note}`);
  } catch (error) {
    log.say('warn', 'secured', `there is no token yet (${errorMessage(error)}): ${advice}`);
  }
}
