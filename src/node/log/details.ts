/** Formats log lines for frequent or less important events, which are shown only with `--verbose`. */
import { formatEndpoint } from '../../model/endpoint.ts';
import type { NodeEvent } from '../../model/node/node-event.ts';

/** A verbose log line. Its `fields` contain counts instead of long lists and payloads. */
export interface Detail {
  readonly text: string;
  readonly fields: Readonly<Record<string, unknown>>;
}

/** Returns undefined for events that have no verbose log line. */
export function toDetail(event: NodeEvent): Detail | undefined {
  switch (event.kind) {
    case 'memberUpdated': {
      const { name, address } = event.member;
      return {
        text: `member ${name} has changed its tags`,
        fields: { member: name, address: formatEndpoint(address) },
      };
    }
    case 'endpointChanged': {
      const { change, node, name } = event;
      const endpoint = formatEndpoint(event.endpoint);
      return { text: `endpoint ${name} on ${node} ${change}: ${endpoint}`, fields: { change, node, name, endpoint } };
    }
    case 'shardMapProposed':
      return { text: `shard map ${event.version} proposed`, fields: { version: event.version } };
    case 'shardsReleasing': {
      const fields = { shards: event.shards.length, version: event.version };
      return { text: `releasing ${fields.shards} shards for shard map ${fields.version}`, fields };
    }
    case 'shardsStarted': {
      const fields = { shards: event.shards.length, epoch: event.epoch };
      return { text: `serving ${fields.shards} more shards, fencing token ${fields.epoch}`, fields };
    }
    case 'userEvent': {
      const fields = { name: event.name, bytes: event.payload.length, lamportTime: event.lamportTime };
      return { text: `user event ${fields.name}, ${fields.bytes} bytes`, fields };
    }
    case 'queryAsked': {
      const fields = { name: event.name, bytes: event.payload.length, source: event.source };
      return { text: `query ${fields.name} from ${fields.source}, ${fields.bytes} bytes`, fields };
    }
    default:
      return undefined;
  }
}
