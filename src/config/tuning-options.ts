/** The options of a node that tune gossip. `gossip-tuning.ts` and `coalescing.ts` validate and apply them. */
import type { SwimProfile } from '../core/swim/config.ts';
import type { DurationOption } from './node-options.ts';

/** These options are named as in memberlist and Serf. Some defaults depend on `profile`. */
export interface TuningOptions {
  /**
   * Selects the defaults of the gossip timing: `lan` for one site, `wan` for distant sites, `local` for one machine.
   * Default: `lan`.
   */
  readonly profile?: SwimProfile | DurationOption | undefined;
  /** Disables computing and sending network coordinates. Default: false. */
  readonly disableCoordinates?: boolean | DurationOption | undefined;
  /** Disables the TCP probe of a member that does not respond over UDP. Default: false. */
  readonly disableTcpPings?: boolean | DurationOption | undefined;
  /**
   * Only warns when another node has the same name, instead of letting the members vote on which one stays. Default:
   * false.
   */
  readonly disableNameResolution?: boolean | DurationOption | undefined;
  /** Rejects members whose names contain characters other than letters, digits, dashes and dots. Default: false. */
  readonly validateNodeNames?: boolean | DurationOption | undefined;
  /** Compresses gossip messages when that makes them smaller. Default: true. */
  readonly gossipCompression?: boolean | DurationOption | undefined;
  /**
   * The interval between gossip probes, each of which checks one member for failure. In milliseconds or as a duration
   * string, from 10 ms to 600 s. Default: 1 s (`wan`: 5 s, `local`: 1 s).
   */
  readonly probeInterval?: DurationOption | undefined;
  /**
   * How long a probe waits for an ack before indirect probes are sent. In milliseconds or as a duration string, from 1
   * ms to 600 s. Default: 500 ms (`wan`: 3 s, `local`: 200 ms).
   */
  readonly probeTimeout?: DurationOption | undefined;
  /**
   * The number of members that are asked to send an indirect probe. From 0 to 64. Default: 3 (`wan`: 3, `local`: 1).
   */
  readonly indirectChecks?: DurationOption | undefined;
  /**
   * How long a suspected member has to refute the suspicion: this many probe intervals, times log10 of the number of
   * members. From 1 to 64. Default: 4 (`wan`: 6, `local`: 3).
   */
  readonly suspicionMult?: DurationOption | undefined;
  /**
   * The factor that extends the suspicion timeout while no other member confirms the suspicion. From 1 to 64. Default:
   * 6.
   */
  readonly suspicionMaxTimeoutMult?: DurationOption | undefined;
  /** The largest factor by which a node that is slow itself extends its probe timing. From 1 to 64. Default: 8. */
  readonly awarenessMaxMultiplier?: DurationOption | undefined;
  /**
   * The interval between gossip messages. In milliseconds or as a duration string, from 5 ms to 60 s. Default: 200 ms
   * (`wan`: 500 ms, `local`: 100 ms).
   */
  readonly gossipInterval?: DurationOption | undefined;
  /** The number of members to which each gossip message is sent. From 1 to 64. Default: 3 (`wan`: 4, `local`: 3). */
  readonly gossipNodes?: DurationOption | undefined;
  /**
   * How long gossip is still sent to a failed member, so that it can refute its failure. In milliseconds or as a
   * duration string, from 0 ms to 24 h. Default: 30 s (`wan`: 60 s, `local`: 15 s).
   */
  readonly gossipToTheDeadTime?: DurationOption | undefined;
  /**
   * How long a member's host must refuse packets and connections before the member is considered failed. With 0, only
   * silence counts. In milliseconds or as a duration string, from 0 ms to 600 s. Default: 1 s (`wan`: 2 s, `local`: 1
   * s).
   */
  readonly refusalTime?: DurationOption | undefined;
  /**
   * How often each message is sent: this number, times log10 of the number of members. From 1 to 64. Default: 4 (`wan`:
   * 4, `local`: 2).
   */
  readonly retransmitMult?: DurationOption | undefined;
  /**
   * The interval between full state exchanges with one member over TCP; 0 disables them. In milliseconds or as a
   * duration string, from 0 ms to 24 h. Default: 30 s (`wan`: 60 s, `local`: 15 s).
   */
  readonly pushPullInterval?: DurationOption | undefined;
  /**
   * The timeout of each step on a gossip TCP connection. In milliseconds or as a duration string, from 10 ms to 600 s.
   * Default: 10 s (`wan`: 30 s, `local`: 1 s).
   */
  readonly tcpTimeout?: DurationOption | undefined;
  /**
   * How long after a member's failure another address may take over its name; 0 means never. In milliseconds or as a
   * duration string, from 0 ms to 24 h. Default: 0 ms.
   */
  readonly deadNodeReclaimTime?: DurationOption | undefined;
  /**
   * The interval between attempts to reach failed members. In milliseconds or as a duration string, from 10 ms to 24 h.
   * Default: 30 s.
   */
  readonly reconnectInterval?: DurationOption | undefined;
  /**
   * How long a failed member is kept before it is removed. In milliseconds or as a duration string, from 0 ms to 720 h.
   * Default: 24 h.
   */
  readonly reconnectTimeout?: DurationOption | undefined;
  /**
   * How long a member that left is kept before it is removed. In milliseconds or as a duration string, from 0 ms to 720
   * h. Default: 24 h.
   */
  readonly tombstoneTimeout?: DurationOption | undefined;
  /**
   * How often members are checked against `reconnectTimeout` and `tombstoneTimeout`. In milliseconds or as a duration
   * string, from 10 ms to 24 h. Default: 15 s.
   */
  readonly reapInterval?: DurationOption | undefined;
  /**
   * How long join and leave messages are kept for a member that is not known yet. In milliseconds or as a duration
   * string, from 0 ms to 24 h. Default: 300 s.
   */
  readonly recentIntentTimeout?: DurationOption | undefined;
  /**
   * How long a leaving node tries to send its leave message. In milliseconds or as a duration string, from 0 ms to 600
   * s. Default: 5 s.
   */
  readonly broadcastTimeout?: DurationOption | undefined;
  /**
   * How long a leaving node keeps running after it has sent its leave message. In milliseconds or as a duration string,
   * from 0 ms to 600 s. Default: 100 ms.
   */
  readonly leavePropagateDelay?: DurationOption | undefined;
  /** The size of the largest user event that this node sends. In bytes, from 1 to 9216. Default: 512. */
  readonly userEventSizeLimit?: DurationOption | undefined;
  /** The size of the largest query that this node sends. In bytes, from 128 to 9216. Default: 1024. */
  readonly querySizeLimit?: DurationOption | undefined;
  /** The size of the largest response to a query. In bytes, from 128 to 9216. Default: 1024. */
  readonly queryResponseSizeLimit?: DurationOption | undefined;
  /**
   * How long a query collects responses: this many gossip intervals, times log10 of the number of members. From 1 to
   * 1024. Default: 16.
   */
  readonly queryTimeoutMult?: DurationOption | undefined;
  /**
   * The limit for the total size of a node's tags. Above 512 bytes, gossip carries a digest and funknodes fetch the
   * tags over TCP. In bytes, from 512 to 128000. Default: 65536.
   */
  readonly tagsSizeLimit?: DurationOption | undefined;
  /**
   * How often the length of the gossip queues is checked. In milliseconds or as a duration string, from 10 ms to 24 h.
   * Default: 30 s.
   */
  readonly queueCheckInterval?: DurationOption | undefined;
  /** The number of messages in a gossip queue above which a warning is logged. From 1 to 1048576. Default: 128. */
  readonly queueDepthWarning?: DurationOption | undefined;
  /** The maximum number of messages in a gossip queue. From 16 to 1048576. Default: 4096. */
  readonly maxQueueDepth?: DurationOption | undefined;
  /**
   * If it is above 0, each queue holds two messages per member, but at least this many, and `maxQueueDepth` is ignored.
   * From 0 to 1048576. Default: 0.
   */
  readonly minQueueDepth?: DurationOption | undefined;
  /** The size of the largest UDP packet that this node sends. In bytes, from 1024 to 65000. Default: 1400. */
  readonly udpBufferSize?: DurationOption | undefined;
  /**
   * The number of Lamport times whose user events are kept, to drop duplicates and to inform joining nodes. From 16 to
   * 65536. Default: 512.
   */
  readonly eventBuffer?: DurationOption | undefined;
  /** The number of Lamport times whose queries are kept, to drop duplicates. From 16 to 65536. Default: 512. */
  readonly queryBuffer?: DurationOption | undefined;
  /** The version of the Serf protocol; Serf agents older than 0.7 need 4. From 4 to 5. Default: 5. */
  readonly serfProtocol?: DurationOption | undefined;
  /**
   * The longest time for which member events are batched for event handlers and RPC clients; 0 disables batching. In
   * milliseconds or as a duration string, from 0 ms to 1 h. Default: 3 s.
   */
  readonly coalescePeriod?: DurationOption | undefined;
  /**
   * How long after the last member event a batch is delivered early; 0 disables batching. In milliseconds or as a
   * duration string, from 0 ms to 1 h. Default: 1 s.
   */
  readonly quiescentPeriod?: DurationOption | undefined;
  /**
   * The longest time for which user events that allow coalescing are batched; 0 disables batching. In milliseconds or
   * as a duration string, from 0 ms to 1 h. Default: 3 s.
   */
  readonly userCoalescePeriod?: DurationOption | undefined;
  /**
   * How long after the last such user event a batch is delivered early; 0 disables batching. In milliseconds or as a
   * duration string, from 0 ms to 1 h. Default: 1 s.
   */
  readonly userQuiescentPeriod?: DurationOption | undefined;
}
