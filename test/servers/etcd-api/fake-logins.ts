/** A stub implementation of `Logins`, for tests of services that do not need real passwords. */
import type { Logins } from '../../../src/api/access/access-control.ts';

export const FAKE_LOGINS: Logins = {
  hash: (password) => Promise.resolve(`hash of ${password}`),
  logIn: () => Promise.resolve(undefined),
};
