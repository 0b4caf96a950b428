/** Shortens messages that quote huge input. */

/** No ordinary path, address or name is longer. */
const WORD_CHARS_MAX = 300;
const MESSAGE_CHARS_MAX = 1_500;

/** Removes the middle of long words, and then of the message. The end is kept, because it usually says what is wrong. */
export function abbreviated(message: string, charsMax: number = MESSAGE_CHARS_MAX): string {
  if (message.length <= WORD_CHARS_MAX) return message;
  // Replacing millions of short words would take longer than anything else that the input causes.
  const hasManyWords = message.length > charsMax && message.split(/\s/, charsMax + 1).length > charsMax;
  const short = hasManyWords
    ? message
    : message.replace(/\S+/g, (word) => (word.length > WORD_CHARS_MAX ? withoutMiddle(word, 60, 20) : word));
  return short.length > charsMax ? withoutMiddle(short, 300, 300) : short;
}

function withoutMiddle(text: string, head: number, tail: number): string {
  const start = text.slice(0, head).replace(/[\ud800-\udbff]$/, '');
  const end = text.slice(-tail).replace(/^[\udc00-\udfff]/, '');
  return `${start}[${text.length - start.length - end.length} characters omitted]${end}`;
}
