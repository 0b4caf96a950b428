/**
 * Requires every field of `T`, including the optional ones, apart from those in `Except`. Use it with `satisfies` where
 * a forgotten field would silently keep its default: a new field of `T` then does not compile until it is either set or
 * listed in `Except`.
 */
export type Complete<T, Except extends keyof T = never> = Required<Omit<T, Except>>;
