/** funknode's threads run no preloads. A CommonJS preload that starts with this code adds itself to them. */
export const IN_EVERY_THREAD = `{
  const threads = require('node:worker_threads');
  threads.Worker = class extends threads.Worker {
    constructor(source, options) {
      super(source, { ...options, execArgv: [...(options?.execArgv ?? []), '--require', __filename] });
    }
  };
  require('node:module').syncBuiltinESMExports();
}`;
