/** Starts a worker thread that runs none of the application's code. */
import { Worker, type WorkerOptions } from 'node:worker_threads';
import type { WorkerSource } from './worker-source.ts';

/** A word of `NODE_OPTIONS`, in which double quotes protect spaces. */
const WORD = /(?:[^ "]|"(?:\\.|[^"\\])*")+/g;
const PRELOAD = /^"?(?:-r|--require|--import|--(?:experimental[-_])?loader)"?(?:=|$)/;
/** With Yarn Plug'n'Play, a thread finds its files only through this preload. */
const PLUG_AND_PLAY = /\.pnp\.c?js"?$/;

/** A flag, followed by its value if that is a separate word. */
type Flag = [name: string, ...value: string[]];

export function startWorker(source: WorkerSource, options: WorkerOptions): Worker {
  // The program's other flags, such as --input-type, can prevent the worker from starting.
  const execArgv = toFlags(process.execArgv).filter(isPlugAndPlay).flat();
  const start = (more?: WorkerOptions): Worker =>
    new Worker('file' in source ? source.file : source.code, { ...options, ...more, execArgv, eval: 'code' in source });
  const flags = toFlags(process.env['NODE_OPTIONS']?.match(WORD) ?? []);
  let kept = flags.filter((flag) => !PRELOAD.test(flag[0]) || isPlugAndPlay(flag));
  if (kept.length === flags.length) return start();
  for (;;) {
    try {
      return start({ env: { ...process.env, NODE_OPTIONS: kept.flat().join(' ') } });
    } catch (error) {
      // Node.js refuses the flags that already apply to the whole process, such as --use-openssl-ca, and names them.
      const { code, message } = error as NodeJS.ErrnoException;
      if (code !== 'ERR_WORKER_INVALID_EXEC_ARGV') throw error;
      const words = message.split(/[ =,]/);
      const accepted = kept.filter(([name]) => !words.includes(name.replace(/"|=.*/g, '')));
      if (accepted.length === kept.length) return start();
      kept = accepted;
    }
  }
}

function toFlags(words: readonly string[]): Flag[] {
  const flags: Flag[] = [];
  for (const word of words) {
    if (/^"?-/.test(word)) flags.push([word]);
    else flags.at(-1)?.push(word);
  }
  return flags;
}

function isPlugAndPlay(flag: Flag): boolean {
  return PRELOAD.test(flag[0]) && flag.some((word) => PLUG_AND_PLAY.test(word));
}
