/** The errors of attempts that no server has received, although their codes leave that open. */
export const unsentErrors: WeakSet<Error> = new WeakSet();
