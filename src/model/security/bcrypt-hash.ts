/** Recognizes bcrypt hashes, the format in which etcd stores passwords. */

const PATTERN = /^\$2[aby]\$(\d\d)\$[./A-Za-z0-9]{53}$/;
export const BCRYPT_COST_MIN = 4;
/** etcd's default cost is 10. Each step doubles the time, so a hash of this cost takes several seconds to verify. */
export const BCRYPT_COST_MAX = 16;

/** Returns whether the text is a bcrypt hash, such as `$2a$10$...`, that can be used as a user's `passwordHash`. */
export function isBcryptHash(text: string): boolean {
  const cost = bcryptCostOf(text);
  return cost >= BCRYPT_COST_MIN && cost <= BCRYPT_COST_MAX;
}

/** Returns the cost of a bcrypt hash, or NaN for any other text. */
export function bcryptCostOf(text: string): number {
  return Number(PATTERN.exec(text)?.[1]);
}
