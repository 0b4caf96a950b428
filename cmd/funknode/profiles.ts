/** Profiles of processor time and memory for the whole run, which Chrome's developer tools open. */
import { writeFileSync } from 'node:fs';
import { Session } from 'node:inspector/promises';
import { ConfigError } from '../../src/config/node-config.ts';
import { errorMessage } from '../../src/model/text/error-text.ts';

export interface ProfileFiles {
  readonly processor: string | undefined;
  readonly memory: string | undefined;
}

export interface Profiles {
  write(): Promise<void>;
}

/** Throws {@link ConfigError} when a file cannot be written: at the end it would be too late. */
export async function beginProfiles({ processor, memory }: ProfileFiles): Promise<Profiles> {
  for (const path of [processor, memory]) if (path !== undefined) writeProfile(path, '');
  const session = new Session();
  session.connect();
  if (processor !== undefined) {
    await session.post('Profiler.enable');
    await session.post('Profiler.start');
  }
  if (memory !== undefined) await session.post('HeapProfiler.startSampling');
  return {
    write: async () => {
      if (processor !== undefined)
        writeProfile(processor, JSON.stringify((await session.post('Profiler.stop')).profile));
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
