/** Applies the current settings to a running node, and reloads its keys and certificates. */
import { isDeepStrictEqual } from 'node:util';
import { readGossipKeys } from '../config/gossip-keys.ts';
import { changedOptions, optionText, withLiveOptions } from '../config/live-options.ts';
import type { ReloadReport } from '../model/node/reload-report.ts';
import type { NodeConfig } from '../config/node-config.ts';
import type { NodeHandle } from '../api/node-handle.ts';
import { TAG_PRIORITY, TAG_WEIGHT } from '../model/gossip/tags.ts';
import { errorMessage } from '../model/text/error-text.ts';
import type { NodeLoop } from './node-loop.ts';
import { ownTags } from './own-tags.ts';
import type { SecuredNode } from './security/secured-node.ts';

export interface ReloadDependencies {
  readonly handle: Pick<NodeHandle, 'setTags'>;
  readonly loop: Pick<NodeLoop, 'cluster' | 'request'>;
  readonly secured: SecuredNode | undefined;
  /** The settings that the node is running with. */
  readonly config: NodeConfig;
  /** Called when the event handler scripts have changed. */
  readonly onHandlers: (config: NodeConfig) => void;
}

/** The tags that are set through their own options rather than through the generic tag option. */
const OPTION_TAGS: readonly string[] = [TAG_WEIGHT, TAG_PRIORITY];

interface ReloadResults {
  readonly changed: string[];
  readonly refused: string[];
}

/**
 * Reloads a running node. `given` holds the settings that were passed to the node, before it filled in any values, and
 * `next` holds the new settings. The result includes the settings to pass as `given` in the next reload.
 */
export async function reloadNode(
  deps: ReloadDependencies,
  given: NodeConfig,
  next: NodeConfig,
): Promise<{ readonly report: ReloadReport; readonly given: NodeConfig }> {
  const { live, fixed } = changedOptions(given, next);
  const changed: string[] = [];
  const refused: string[] = [];
  let applied = withLiveOptions(given, next);
  const tags = changedTags(given, next);
  if (tags.size > 0)
    try {
      await deps.handle.setTags(tags);
      for (const [name, value] of tags)
        if (!OPTION_TAGS.includes(name)) changed.push(`tag ${name}${value === undefined ? ' removed' : `=${value}`}`);
      for (const key of live)
        if (key === 'shardWeight' || key === 'leaderPriority') changed.push(optionText(key, next));
    } catch (error) {
      refused.push(`tag: ${errorMessage(error)}`);
      const { tags: kept, shardWeight, leaderPriority } = given;
      const restored = { tag: kept, tags: kept, shardWeight, leaderPriority };
      applied = { ...applied, ...restored };
    }
  if (live.includes('eventHandler')) deps.onHandlers(applied);
  for (const key of live)
    if (key === 'logLevel' || key === 'eventHandler' || key === 'trustedClients') changed.push(optionText(key, next));
  await readKeys(deps, { changed, refused });
  await readCertificates(deps.secured, { changed, refused });
  return { report: { changed, refused, needsRestart: fixed }, given: applied };
}

/** Returns the tags that have changed. An undefined value removes a tag. */
function changedTags(before: NodeConfig, next: NodeConfig): Map<string, string | undefined> {
  const [was, is] = [before, next].map((config) => ownTags({ ...before, ...pickTags(config) }, new Map())) as [
    Map<string, string>,
    Map<string, string>,
  ];
  const names = [...new Set([...was.keys(), ...is.keys()])];
  return new Map(names.filter((name) => was.get(name) !== is.get(name)).map((name) => [name, is.get(name)]));
}

function pickTags({ tags, shardWeight, leaderPriority }: NodeConfig): Partial<NodeConfig> {
  return { tags, shardWeight, leaderPriority };
}

async function readKeys({ loop, config }: ReloadDependencies, { changed, refused }: ReloadResults): Promise<void> {
  if (config.keyringFile === undefined) return;
  const keys = readGossipKeys({ encrypt: undefined, keyringFile: config.keyringFile, isReload: true });
  if (typeof keys === 'string') {
    refused.push(`keyring-file: ${keys}`);
    return;
  }
  const present = loop.cluster.gossipKeys;
  if (keys.length === present.length && keys.every((key, at) => Buffer.compare(key, present[at] as Uint8Array) === 0))
    return;
  const outcome = await new Promise<Parameters<Parameters<typeof loop.request>[1]>[0]>((resolve) => {
    loop.request({ kind: 'setKeys', keys }, resolve);
  });
  if (outcome.kind === 'refused') refused.push(`keyring-file: ${outcome.reason}`);
  else changed.push(`gossip keys (${keys.length} in ${config.keyringFile})`);
}

async function readCertificates(secured: SecuredNode | undefined, { changed, refused }: ReloadResults): Promise<void> {
  const before = secured?.identity.material;
  const problem = await secured?.reloadCertificates();
  if (problem !== undefined) refused.push(`cert-file: ${problem}`);
  const after = secured?.identity.material;
  if (before !== undefined && after !== undefined && !isDeepStrictEqual(before, after)) changed.push('certificate');
}
