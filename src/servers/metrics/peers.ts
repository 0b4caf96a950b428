/** Metrics for the streams between nodes, which carry Raft messages and shard leases. */
import type { Families } from './families.ts';

export function registerPeers(families: Families): void {
  families.gauge('funknode_peers_links', 'Open streams to other nodes.', ({ stats }) => stats.peers.links);
  families.counter(
    'funknode_peers_messages_sent_total',
    'Messages sent to peers.',
    ({ stats }) => stats.peers.messagesSent,
  );
  families.counter(
    'funknode_peers_messages_received_total',
    'Messages received from peers.',
    ({ stats }) => stats.peers.messagesReceived,
  );
  families.counter(
    'funknode_peers_messages_dropped_total',
    'Messages to or from peers that were dropped.',
    ({ stats }) => stats.peers.messagesDropped,
  );
  families.counter('funknode_peers_sent_bytes_total', 'Bytes sent to peers.', ({ stats }) => stats.peers.bytesSent);
  families.counter(
    'funknode_peers_received_bytes_total',
    'Bytes received from peers.',
    ({ stats }) => stats.peers.bytesReceived,
  );
  families.counter(
    'funknode_peers_reconnects_total',
    'Attempts to reopen a stream to a peer, including failed ones.',
    ({ stats }) => stats.peers.reconnects,
  );
  families.counters(
    'funknode_peers_connections_total',
    'Connections to the Raft port, by outcome.',
    ['outcome'],
    ({ stats: { peers } }) => [
      ['accepted', peers.connectionsAccepted],
      ['refused', peers.connectionsRefused],
      ['malformed', peers.connectionsMalformed],
    ],
  );
}
