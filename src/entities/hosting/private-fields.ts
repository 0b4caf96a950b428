/** Finds the `#private` fields of a class, which only its source shows. */

/** A declaration that is neither static nor a function, as opposed to a method or a use through `this`. */
const DECLARATION =
  /(?<=[;{}]\s*|\n\s*)#[\w$]+(?=\s*[=;}\n])(?!\s*=\s*(?:async\s*)?(?:function\b|(?:\([^()]*\)|[\w$]+)\s*=>))/;
const STRINGS_AND_COMMENTS = /\/\/.*|\/\*[\s\S]*?\*\/|(["'`])(?:\\[\s\S]|(?!\1)[^\\])*\1/g;
const FOUND: WeakMap<object, string | undefined> = new WeakMap();

/** Searches the class and its ancestors, except for the last one, which is `Entity`. */
export function privateFieldOf(Class: object): string | undefined {
  const parent = Object.getPrototypeOf(Class) as object;
  if (parent === Function.prototype) return undefined;
  if (!FOUND.has(Class))
    FOUND.set(
      Class,
      DECLARATION.exec(Function.prototype.toString.call(Class).replace(STRINGS_AND_COMMENTS, ''))?.[0] ??
        privateFieldOf(parent),
    );
  return FOUND.get(Class);
}
