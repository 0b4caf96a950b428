/** Checks of the gossip settings that involve more than one option. */
import type { NodeConfig } from './node-config.ts';
import { addressOfHost } from '../wire/memberlist/address.ts';
import { LABEL_BYTES_MAX } from '../wire/memberlist/guard.ts';
import { isHostIn } from '../wire/memberlist/network.ts';
import { NOWHERE } from './host-interface.ts';
import { readGossipKeys } from './gossip-keys.ts';
import type { OptionKey } from './option-table.ts';

/** Reads the keyring file to check it; the node reads it again when it starts. */
export function gossipProblems(config: NodeConfig, placeOf: (key: OptionKey) => string): string[] {
  const problems: string[] = [];
  const { encrypt, keyringFile, label } = config;
  if (encrypt !== undefined && keyringFile !== undefined) {
    problems.push(
      `${placeOf('encrypt')} and ${placeOf('keyringFile')}: use one or the other, not both: the keyring file holds the keys`,
    );
  } else {
    const keys = readGossipKeys(config);
    if (typeof keys === 'string') problems.push(`${placeOf('keyringFile')}: ${keys}`);
  }
  for (const key of ['gossipVerifyIncoming', 'gossipVerifyOutgoing'] as const) {
    if (!config[key] && encrypt === undefined && keyringFile === undefined)
      problems.push(`${placeOf(key)}: requires a key, from ${placeOf('encrypt')} or ${placeOf('keyringFile')}`);
  }
  if (Buffer.byteLength(label) > LABEL_BYTES_MAX)
    problems.push(`${placeOf('label')} has ${Buffer.byteLength(label)} bytes; at most ${LABEL_BYTES_MAX} are allowed`);
  if (config.skipInboundLabelCheck && label === '')
    problems.push(`${placeOf('skipInboundLabelCheck')}: requires ${placeOf('label')}`);
  const { advertise, follows } = config.endpoints.serf;
  const { host } = advertise;
  // The interface has no address yet: the node waits for one that is allowed.
  const isOpen = follows?.advertise === true && config.interface === NOWHERE;
  const isForeign = addressOfHost(host) !== undefined && !isHostIn(host, config.networksAllowed);
  if (config.networksAllowed.length > 0 && !isOpen && isForeign)
    problems.push(
      `${placeOf('cidrsAllowed')}: ${host}, the gossip address of this node, is not in any of these networks`,
    );
  return problems;
}
