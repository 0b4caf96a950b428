/** A wall clock for chosen processes, which TLS sees too, unlike a replaced `Date.now`. The machine's clock is untouched. */
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { programPath } from '../../peers/peer.ts';
import { tempDir } from '../../support/temp-dir.ts';

const SOURCE: string = fileURLToPath(new URL('../../../../test/e2e/programs/wrong-clock.c', import.meta.url));

export class WrongClock {
  /** The variables that give a process this clock. */
  readonly env: { readonly LD_PRELOAD: string; readonly WRONG_CLOCK_FILE: string };

  constructor() {
    const directory = tempDir('clock');
    this.env = { LD_PRELOAD: join(directory, 'wrong-clock.so'), WRONG_CLOCK_FILE: join(directory, 'offset') };
    execFileSync(programPath('gcc') ?? 'gcc', ['-shared', '-fPIC', '-O1', '-o', this.env.LD_PRELOAD, SOURCE, '-ldl']);
    writeFileSync(this.env.WRONG_CLOCK_FILE, new BigInt64Array(1));
  }

  /** Takes effect at once, also in running processes. A negative number sets the clock behind. */
  setDaysAhead(days: number): void {
    writeFileSync(this.env.WRONG_CLOCK_FILE, BigInt64Array.of(BigInt(days * 86_400)), { flag: 'r+' });
  }
}
