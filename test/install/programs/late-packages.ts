/**
 * A `--require` script that reports every package file that a thread loads after its node has started to listen.
 */
import { writeSync } from 'node:fs';
import { Module } from 'node:module';
import { Server } from 'node:net';

const STDOUT = 1;
const modules = Module.prototype as unknown as { load: (file: string) => void };
const { load } = modules;
const { listen } = Server.prototype;

Server.prototype.listen = function (this: Server, ...args: unknown[]): Server {
  Server.prototype.listen = listen;
  writeSync(STDOUT, 'watching for late packages\n');
  modules.load = function (file: string): void {
    if (!/funknode[\\/]dist[\\/]/.test(file)) writeSync(STDOUT, `late package: ${file}\n`);
    load.call(this, file);
  };
  return Reflect.apply(listen, this, args) as Server;
};
