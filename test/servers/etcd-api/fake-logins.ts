/** Users with passwords, for services that need none. */
import type { Logins } from '../../../src/api/access/access-control.ts';

export const FAKE_LOGINS: Logins = {
  hash: (password) => Promise.resolve(`hash of ${password}`),
  logIn: () => Promise.resolve(undefined),
};
