#!/usr/bin/env node
import { startBundle } from '../bundle.ts';

// The kernel discards the signals that PID 1 does not handle, so a container could not be stopped while it is starting.
if (process.pid === 1)
  for (const [signal, exitCode] of Object.entries({ SIGINT: 130, SIGTERM: 143 }))
    process.once(signal, () => {
      if (process.listenerCount(signal) === 0) process.exit(exitCode);
    });

if (!startBundle('funknode')) await import('./main.ts');
