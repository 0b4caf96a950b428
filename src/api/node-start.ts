/** Lets the parts of an application be created before their node has started. */

/** The symbol is global, because a framework can bundle several copies of this package into one process. */
const WHEN_STARTED: unique symbol = Symbol.for('funknode.whenStarted');

type WhenStarted = (listener: () => void) => void;

/** Gives a node the function that {@link whenStarted} calls. */
export function provideStart(node: object, value: WhenStarted): void {
  Object.defineProperty(node, WHEN_STARTED, { value });
}

/** Returns true for a `FunkNode`, and false for an object that only has a running node's handle. */
export function reportsStart(node: unknown): boolean {
  return typeof node === 'object' && node !== null && WHEN_STARTED in node;
}

/** Calls `listener` as soon as the node has a handle, which may be immediately. */
export function whenStarted(node: object, listener: () => void): void {
  if (reportsStart(node)) (Reflect.get(node, WHEN_STARTED) as WhenStarted)(listener);
  else listener();
}
