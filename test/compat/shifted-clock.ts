/** Shifts this thread's wall clock. A node must run with `thread: 'caller'` to see it. */
export function setClock(unixMs: number): void {
  const realNow = Date.now;
  const offsetMs = unixMs - realNow();
  Date.now = () => realNow() + offsetMs;
  globalThis.Date = new Proxy(Date, {
    construct: (target, args) => Reflect.construct(target, args.length === 0 ? [Date.now()] : args) as Date,
  });
}
