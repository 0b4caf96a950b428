import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  abbreviated,
  printable,
  printableJson,
  shellOperand,
  shellWord,
} from '../../../src/model/text/printed-text.ts';

describe('printable', () => {
  it('escapes control characters and leaves other text alone', () => {
    assert.equal(printable('a\n\u001b\u009b\u2028\u202eb'), String.raw`a\x0a\x1b\x9b\u2028\u202eb`);
    assert.equal(printable('zoë 名前 \\x0a'), 'zoë 名前 \\x0a');
  });

  it('preserves the value of JSON text', () => {
    const value = { 'a\u009b': ['\u007f\u202e\n'] };
    const json = printableJson(JSON.stringify(value));
    assert.equal(printable(json), json);
    assert.deepEqual(JSON.parse(json), value);
  });
});

describe('shellWord', () => {
  it('leaves plain words alone', () => {
    for (const word of ['n1', 'a=b', '10.0.0.1:7946', '/srv/data']) assert.equal(shellWord(word), word);
  });

  it('uses double quotes where POSIX shells, cmd.exe and PowerShell interpret them the same way', () => {
    for (const text of ['', 'a b', "it's", '=ls', '~', '@a', 'a,b', 'R&D', '[::1]:7946', 'C:\\Users\\Zoë Smith\\n1'])
      assert.equal(shellWord(text), `"${text}"`);
  });

  it('uses single quotes for text that a shell would expand', () => {
    const words = ['$(id)', '`id`', 'a!', '50% done', 'a\\'].map(shellWord);
    assert.deepEqual(words, ["'$(id)'", "'`id`'", "'a!'", "'50% done'", String.raw`'a'\\''`]);
  });

  it('escapes control characters, quotes and operators in all other text', () => {
    const words = ["a\n'\u202e", '$a & b', '"a"', "$a'; b"].map(shellWord);
    assert.deepEqual(words, [
      String.raw`$'a\x0a\x27\xe2\x80\xae'`,
      String.raw`$'$a \x26 b'`,
      String.raw`$'\x22a\x22'`,
      String.raw`$'$a\x27; b'`,
    ]);
  });

  it('keeps an operand from being parsed as an option', () => {
    assert.deepEqual(['--prune', '-a b', 'a-b'].map(shellOperand), ['"--" "--prune"', '"--" "-a b"', 'a-b']);
  });
});

describe('abbreviated', () => {
  it('leaves an ordinary message unchanged', () => {
    const message = `cannot read ${'/directory'.repeat(25)}: ${'some advice '.repeat(50)}`;
    assert.equal(abbreviated(message), message);
  });

  it('keeps the start and the end of a message that quotes a huge argument', () => {
    for (const argument of ['x'.repeat(50_000), 'a b '.repeat(9_000), `x${'\u{1f600}'.repeat(9_000)}`]) {
      const short = abbreviated(`--lease: "${argument}" is not a duration`);
      assert.match(short, /^--lease: ".*\[\d+ characters omitted\].*" is not a duration$/);
      assert.ok(short.length < 700);
      assert.equal(Buffer.from(short).toString(), short, 'no surrogate pair is split');
    }
  });
});
