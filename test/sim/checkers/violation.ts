/** An invariant violation. It ends the run, which can be reproduced from its seed. */
export class Violation extends Error {}
