/** Finds the options of the public API in the shipped declaration files, and reads their JSDoc through the compiler. */
import { posix } from 'node:path';
import {
  type Checker,
  ObjectFlags,
  SignatureKind,
  type Symbol as TypeSymbol,
  SymbolFlags,
  type Type,
} from 'typescript/sync';
import { withPublicApi } from './public-api.ts';

export interface PublicOption {
  /** The source file that declares it; undefined if a mapped type creates it without a declaration. */
  readonly file: string | undefined;
  /** The type that contains the option, or the path of parameters and properties that leads to it. */
  readonly owner: string;
  readonly name: string;
  readonly isOptional: boolean;
  readonly comment: string;
}

const OPTIONS_TYPE = /(?:Options|Hooks|Question|(?:Event|Member)Filter|ClusterQuery)$/;
const OTHER_OPTIONS_TYPES: readonly string[] = [
  ...['ClusterCredentials', 'MethodRoute', 'PermitRequest', 'ResolveContext', 'RoleChange', 'ShardNumbering'],
  ...['ShardRequest', 'ShardSettingsChange', 'ShardWhatIf', 'StoreAddress', 'UserChange'],
];
/**
 * Matches the names of options parameters whose type is anonymous. The compiler names a destructured parameter `__0`.
 */
const OPTIONS_PARAMETER = /^(?:options|own|permit|query|__\d+)$/;

/**
 * Returns the properties of every options type in the signatures of the entry points, and of the classes and interfaces
 * that are reachable from them.
 */
export function readPublicOptions(): PublicOption[] {
  return withPublicApi((checker, entryPoints) => {
    const search = new OptionSearch(checker);
    for (const symbol of [...entryPoints.values()].flat()) search.visitExport(symbol);
    return search.options;
  });
}

class OptionSearch {
  readonly options: PublicOption[] = [];
  readonly #checker: Checker;
  readonly #visited: Set<string> = new Set();

  constructor(checker: Checker) {
    this.#checker = checker;
  }

  visitExport(exported: TypeSymbol): void {
    const checker = this.#checker;
    const symbol = exported.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
    if (symbol.flags & SymbolFlags.Value) this.#visit(checker.getTypeOfSymbol(symbol), symbol.name, false);
    if (symbol.flags & SymbolFlags.Type) this.#visit(checker.getDeclaredTypeOfSymbol(symbol), symbol.name, false);
  }

  /** `isPassed` is true if users pass values of this type as options. */
  #visit(type: Type | undefined, path: string, isPassed: boolean): void {
    if (type === undefined) return;
    const checker = this.#checker;
    const name = type.getAliasSymbol()?.name ?? type.getSymbol()?.name ?? '__type';
    const isAnonymous = ['__type', 'Omit', 'Pick', 'Partial'].includes(name);
    const owner = isAnonymous ? path : name;
    const isOptions = (isPassed && isAnonymous) || OPTIONS_TYPE.test(name) || OTHER_OPTIONS_TYPES.includes(name);
    if (this.#visited.has(`${type.id} ${isOptions}`)) return;
    this.#visited.add(`${type.id} ${isOptions}`);
    if (type.isUnionType() || type.isIntersectionType())
      for (const part of type.getTypes() ?? []) this.#visit(part, owner, isOptions || isPassed);
    if (!type.isObjectType()) return;
    if (type.isTypeReference()) for (const part of checker.getTypeArguments(type)) this.#visit(part, path, false);
    const isOwn = type.getSymbol()?.declarations.some((one) => sourceOf(one.path) !== undefined) === true;
    if (!isOwn && !(type.objectFlags & ObjectFlags.Mapped)) return;
    this.#visitSignatures(type, owner);
    const isClass = Boolean((type.getSymbol()?.flags ?? 0) & SymbolFlags.Class);
    for (const property of checker.getPropertiesOfType(type))
      this.#visitProperty(property, owner, isOptions && !isClass);
  }

  #visitSignatures(type: Type, owner: string): void {
    const checker = this.#checker;
    for (const kind of [SignatureKind.Call, SignatureKind.Construct]) {
      for (const signature of checker.getSignaturesOfType(type, kind)) {
        for (const parameter of signature.getParameters())
          this.#visit(
            checker.getTypeOfSymbol(parameter),
            `${owner}(${parameter.name})`,
            OPTIONS_PARAMETER.test(parameter.name),
          );
        this.#visit(checker.getReturnTypeOfSignature(signature), `${owner}()`, false);
      }
    }
  }

  #visitProperty(property: TypeSymbol, owner: string, isOption: boolean): void {
    const { name, flags, declarations } = property;
    const file = declarations[0] && sourceOf(declarations[0].path);
    if (declarations.length > 0 && file === undefined) return;
    const isNew = !this.options.some((one) => one.file === file && one.name === name && one.owner === owner);
    if (isOption && isNew) {
      const comment = property.getDocumentationComment(this.#checker);
      this.options.push({
        file,
        owner,
        name,
        isOptional: Boolean(flags & SymbolFlags.Optional),
        comment,
      });
    }
    this.#visit(this.#checker.getTypeOfSymbol(property), `${owner}.${name}`, false);
  }
}

/** Returns the source file of a declaration file, or undefined if it is generated or belongs to another package. */
function sourceOf(path: string): string | undefined {
  const module = /\/dist\/lib\/(src\/(?!gen\/).*)\.d\.cts$/.exec(posix.normalize(path))?.[1];
  return module && `${module}.ts`;
}
