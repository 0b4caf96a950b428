/** Metrics for the key-value store, and for the store requests that this node handles. */
import type { Families } from './families.ts';

export function registerKv(families: Families): void {
  families.gauge(
    'funknode_kv_revision',
    'Revision of the key-value store as applied on this node.',
    ({ stats }) => stats.kv.revision,
  );
  families.gauge('funknode_kv_keys', 'Number of keys in the store.', ({ stats }) => stats.kv.keys);
  families.gauge(
    'funknode_kv_bytes',
    'Total size of keys and values, including 64 bytes of overhead per key.',
    ({ stats }) => stats.kv.bytes,
  );
  families.gauge(
    'funknode_kv_history_bytes',
    'Total size of the superseded and deleted versions that the history retains.',
    ({ stats }) => stats.kv.historyBytes ?? 0,
  );
  families.gauge(
    'funknode_kv_quota_bytes',
    'Upper limit for funknode_kv_bytes; writes that would exceed it are rejected (--quota-backend-bytes).',
    ({ stats }) => stats.kv.bytesMax ?? 0,
  );
  families.gauge(
    'funknode_kv_sessions',
    'Number of client sessions; the limit is 10,000.',
    ({ stats }) => stats.kv.sessions,
  );
  families.gauge(
    'funknode_kv_requests_waiting',
    'Pending requests received by this node; new requests are rejected once 5,000 are pending.',
    ({ stats }) => stats.kv.waiting,
  );
  families.counter(
    'funknode_kv_requests_proposed_total',
    'Requests that this node appended to the log as leader.',
    ({ stats }) => stats.kv.proposed,
  );
  families.counter(
    'funknode_kv_batches_proposed_total',
    'Request batches that this node appended to the log as leader, one entry per batch.',
    ({ stats }) => stats.kv.batches,
  );
  families.histogram(
    'funknode_kv_commit_duration_seconds',
    'Time from proposing a batch of writes as leader until it is committed and applied.',
    ({ stats }) => stats.kv.commitSeconds,
  );
  families.counters(
    'funknode_kv_reads_total',
    'Reads served by this node, by consistency check: quorum, lease, or nothing (stale reads).',
    ['by'],
    ({ stats }) => [
      ['quorum', stats.kv.quorumReads],
      ['lease', stats.kv.leaseReads],
      ['nothing', stats.kv.staleReads],
    ],
  );
  families.counter(
    'funknode_kv_requests_forwarded_total',
    'Requests forwarded to another node.',
    ({ stats }) => stats.kv.forwarded,
  );
  families.counters(
    'funknode_kv_requests_failed_total',
    'Requests that were rejected without effect, or whose outcome is unknown.',
    ['outcome'],
    ({ stats }) => [
      ['refused', stats.kv.refused],
      ['unknown', stats.kv.unknown],
    ],
  );
}
