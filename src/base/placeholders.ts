/**
 * Recognizes text that stands for a setting's value, because a shell, a template or a secret store did not replace it.
 */

/** `${NAME}`, `#{NAME}`, `$(NAME)`, `{{ name }}`, `((name))`, `<name>`, `%NAME%`, `$NAME`, `__NAME__` and `@NAME@`. */
const PLACEHOLDERS: RegExp = new RegExp(
  [
    /[$#%]\{[\w\s.:/?=+-]+\}/,
    /\$\([\w\s./<-]+\)/,
    /\$?\{\{[\w\s.:/|"'$()[\]-]+\}\}/,
    /\(\([\w./-]+\)\)/,
    /<[A-Za-z][\w\s.:/#-]*>/,
    /%(?:[A-Z_][A-Z\d_]+|[a-z_][a-z\d_]+)%/,
    /(?<![A-Za-z\d])\$(?:[A-Z_][A-Z\d_]*|[a-z][a-z\d_]*(?:[A-Z][a-z]{2,})*)\b/,
    /^(?:__\w+__|@\w+@)$/,
  ]
    .map(({ source }) => source)
    .join('|'),
  'g',
);
/** The characters that surround a placeholder in a name, a path or an address. */
const PLAIN = /^[\w\s./\\:,=~-]*$/;
/** What JavaScript, Python and Go's templates print for a missing value. */
const MISSING_VALUE = /^(?:undefined|null|None|<no value>|<nil>)$/;
/** A name such as `$K8S_S3_KEY` has enough digits to look random. */
const VARIABLE = /^\$\{?[A-Z][A-Z\d]*(?:_[A-Z\d]+)+\}?$/;
/** One expression, whatever it contains. Too few generated passwords begin and end like this to matter. */
const EXPRESSION = /^(?:\$\{.+\}|\{\{.+\}\}|\$\(.+\))$/;
/** A change of case or between letters and digits, or a symbol that names, paths and addresses do not have. */
const IRREGULARITY = /[a-z](?=[A-Z\d])|[A-Z](?=\d)|\d(?=[A-Za-z])|[^\w\s./\\:,=@[\]{}()<>$%#-]|=$/g;
/** Names have less than this share of irregular characters, while base64, hex and passwords have about 0.45. */
const RANDOM_SHARE = 0.14;

/** Returns true for generated text, such as a key, as opposed to words, names and addresses. */
export function looksRandom(text: string): boolean {
  return (text.match(IRREGULARITY)?.length ?? 0) > RANDOM_SHARE * text.length;
}

/** A random password can contain any syntax by chance, so a part of one never counts as a placeholder. */
export function isPlaceholder(text: string): boolean {
  const trimmed = text.trim();
  if (MISSING_VALUE.test(trimmed) || VARIABLE.test(trimmed) || EXPRESSION.test(trimmed)) return true;
  const rest = trimmed.replace(PLACEHOLDERS, '');
  return rest !== trimmed && PLAIN.test(rest) && !looksRandom(trimmed);
}
