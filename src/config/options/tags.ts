/** The option for user-defined tags, and the checks for reserved names and total size. */
import { serfConfig } from '../../core/serf/config.ts';
import { formatEndpoint } from '../../model/endpoint.ts';
import {
  TAG_CLUSTER_ID,
  TAG_DATA_ID,
  TAG_EP_CLIENT,
  TAG_EP_HTTP,
  TAG_EP_LIVENESS,
  TAG_EP_MANAGEMENT,
  TAG_EP_RAFT,
  TAG_EP_SERF,
  TAG_ROLE,
  TAG_SERVICE_NAME,
} from '../../model/gossip/tags.ts';
import { checkTags } from '../../wire/serf/tag-set.ts';
import { tagMap } from '../option-values.ts';
import { option, type OptionTable } from '../option.ts';
import type { OptionKey, TagValues } from '../option-types.ts';
import type { EndpointName, NodeConfig } from '../resolved-config.ts';

export const TAG_OPTIONS: OptionTable<TagValues> = {
  tag: option(tagMap().default(new Map()), {
    group: 'Cluster',
    libraryText: 'tags that this node publishes through gossip, as an object or as `key=value` strings',
    isSimulated: true,
    text: 'tag to publish through gossip, such as zone=a. A comma before another key=value starts the next tag, so set values such as cn=x,dc=y as a map in the settings file',
    expected: 'key=value',
    valueName: 'key=value',
    fallback: 'none',
    isRepeatable: true,
    aliases: [{ name: 'tags' }, { name: 'labels' }],
  }),
};

const ENDPOINT_TAGS: Readonly<Record<EndpointName, string>> = {
  serf: TAG_EP_SERF,
  raft: TAG_EP_RAFT,
  management: TAG_EP_MANAGEMENT,
  liveness: TAG_EP_LIVENESS,
  http: TAG_EP_HTTP,
  client: TAG_EP_CLIENT,
};
const OWN_TAGS = [TAG_SERVICE_NAME, TAG_CLUSTER_ID, TAG_ROLE, TAG_DATA_ID, ...Object.values(ENDPOINT_TAGS)];

/** Placeholder settings. They are sufficient because only `tagsBytesMax` is read. */
const PLACEHOLDER_SWIM = { name: 'a', advertise: { host: '127.0.0.1', port: 1 } };

/** Reports invalid tags. The size check assumes the longest possible port numbers. */
export function tagProblems(
  config: NodeConfig,
  placeOf: (key: OptionKey) => string,
  nameOf: (key: OptionKey) => string,
): string[] {
  const own = new Map<string, string>([
    [TAG_SERVICE_NAME, config.serviceName ?? config.clusterName],
    [TAG_CLUSTER_ID, '0'.repeat(22)],
    [TAG_ROLE, config.kind],
    [TAG_DATA_ID, '0'.repeat(16)],
  ]);
  for (const name of config.doors) {
    const { advertise } = config.endpoints[name];
    own.set(ENDPOINT_TAGS[name], formatEndpoint({ host: advertise.host, port: advertise.port || 65_535 }));
  }
  const reserved = [...config.tags.keys()].filter((key) => OWN_TAGS.includes(key) || key.startsWith('fn.'));
  const problems = reserved.map(
    (key) => `${placeOf('tag')}: "${key}" is reserved: it is set automatically by the node`,
  );
  const limit = serfConfig({ ...config.tuning.serf, swim: PLACEHOLDER_SWIM }).tagsBytesMax;
  const given = [...config.tags].filter(([key]) => !reserved.includes(key));
  const problem = checkTags(new Map([...own, ...given]), limit);
  if (problem === undefined) return problems;
  return [
    ...problems,
    `${placeOf('tag')}: ${problem} (endpoint tags and ${nameOf('clusterName')} count toward the limit)`,
  ];
}
