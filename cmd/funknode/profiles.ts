/** Records CPU and memory profiles of the whole run, which can be opened in Chrome DevTools. */
import { writeFileSync } from 'node:fs';
import { Session } from 'node:inspector/promises';
import { ConfigError } from '../../src/config/node-config.ts';
import { errorMessage } from '../../src/model/text/error-text.ts';

export interface ProfileFiles {
  readonly cpu: string | undefined;
  readonly memory: string | undefined;
}

export interface Profiles {
  write(): Promise<void>;
}

/**
 * Starts profiling. Throws {@link ConfigError} if an output file is not writable, rather than failing on exit when it
 * is too late.
 */
export async function startProfiling({ cpu, memory }: ProfileFiles): Promise<Profiles> {
  for (const path of [cpu, memory]) if (path !== undefined) writeProfile(path, '');
  const session = new Session();
  session.connect();
  if (cpu !== undefined) {
    await session.post('Profiler.enable');
    await session.post('Profiler.start');
  }
  if (memory !== undefined) await session.post('HeapProfiler.startSampling');
  return {
    write: async () => {
      if (cpu !== undefined) writeProfile(cpu, JSON.stringify((await session.post('Profiler.stop')).profile));
      if (memory !== undefined)
        writeProfile(memory, JSON.stringify((await session.post('HeapProfiler.stopSampling')).profile));
      session.disconnect();
    },
  };
}

function writeProfile(path: string, text: string): void {
  try {
    writeFileSync(path, text);
  } catch (error) {
    throw new ConfigError([`failed to write the profile: ${errorMessage(error)}`]);
  }
}
