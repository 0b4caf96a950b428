/** The error messages for requests that the store rejects. etcd clients recognize errors by these messages. */
export const STORE_ERRORS = {
  emptyKey: 'etcdserver: key is not provided',
  keyNotFound: 'etcdserver: key not found',
  valueProvided: 'etcdserver: value is provided',
  leaseProvided: 'etcdserver: lease is provided',
  tooManyOperations: 'etcdserver: too many operations in txn request',
  duplicateKey: 'etcdserver: duplicate key given in txn request',
  compacted: 'etcdserver: mvcc: required revision has been compacted',
  futureRevision: 'etcdserver: mvcc: required revision is a future revision',
  noSpace: 'etcdserver: mvcc: database space exceeded',
  corrupt: 'etcdserver: corrupt cluster',
  leaseNotFound: 'etcdserver: requested lease not found',
  leaseExists: 'etcdserver: lease already exists',
  leaseTooLong: 'etcdserver: too large lease TTL',
} as const;

const RESULT_LIMIT = 'response is too large: the request would';

/** Returns the reason for rejecting a request whose result exceeds a limit. */
export function resultLimitText(excess: string): string {
  return `${RESULT_LIMIT} ${excess}; use a limit, or split it into smaller ranges`;
}

export function isResultLimitText(reason: string): boolean {
  return reason.startsWith(RESULT_LIMIT);
}
