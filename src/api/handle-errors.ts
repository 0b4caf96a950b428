/** Errors returned by requests to a node. Each has a stable `code`. */
import { FunkError } from '../base/errors.ts';
import type { NodeId } from '../model/ids.ts';

/** The call reached a node that is not the leader, and had no effect. Retry it on `leader`, if that is known. */
export class NotLeaderError extends FunkError {
  readonly code = 'FUNK_NOT_LEADER';
  readonly leader: NodeId | undefined;
  constructor(leader: NodeId | undefined) {
    super(
      leader === undefined
        ? 'this node is not the leader, and no leader is known'
        : `this node is not the leader; the leader is ${leader}`,
    );
    this.leader = leader;
  }
}

/** No node with that name is known, or the node does not publish an endpoint. The request had no effect. */
export class UnknownNodeError extends FunkError {
  readonly code = 'FUNK_UNKNOWN_NODE';
  readonly node: NodeId;
  constructor(node: NodeId, why: string) {
    super(`node ${node}: ${why}`);
    this.node = node;
  }
}

/** The node is already a voter. The request had no effect. */
export class AlreadyMemberError extends FunkError {
  readonly code = 'FUNK_ALREADY_MEMBER';
  constructor(node: NodeId) {
    super(`node ${node} is already a voter`);
  }
}

/**
 * The request was rejected before anything was appended to the log, and had no effect. The message gives the reason.
 */
export class RefusedError extends FunkError {
  readonly code = 'FUNK_REFUSED';
}

/** The leader's disk is full, or the store has reached a quota below its size limit. The request had no effect. */
export class StorageShortError extends FunkError {
  readonly code = 'FUNK_STORAGE_FULL';
}

/**
 * Leadership was lost, or the request timed out, after the request had been appended to the log. The request may or may
 * not take effect, even if a read still returns the old value. Retry only if repeating it is harmless, or make the
 * write conditional on the key's revision with `compareAndSet`. After this error from a recipe, the process may also
 * lose its locks and queue items, whose signals are then aborted.
 */
export class OutcomeUnknownError extends FunkError {
  readonly code = 'FUNK_OUTCOME_UNKNOWN';
}

/** None of the addresses responded. */
export class JoinFailedError extends FunkError {
  readonly code = 'FUNK_JOIN_FAILED';
}

/**
 * The tags exceed the total size limit, or a tag that is included in every gossip message is too long. The tags were
 * not changed.
 */
export class TagsTooLargeError extends FunkError {
  readonly code = 'FUNK_TAGS_TOO_LARGE';
}

/** The node has stopped or is stopping. */
export class StoppedError extends FunkError {
  readonly code = 'FUNK_STOPPED';
}

/** The call timed out. A call that changes state may still have taken effect. */
export class TimedOutError extends FunkError {
  readonly code = 'FUNK_TIMED_OUT';
}
