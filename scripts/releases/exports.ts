/**
 * Lists the values and types that modules export, with their public members. This uses TypeScript
 * 6, because version 7 has no compiler API.
 */
import { join } from 'node:path';
import ts from '@typescript/typescript6';

/** `modules` maps each module's import name to its source path, relative to `root`. */
export function* exportLines(
  root: string,
  modules: Readonly<Record<string, string>>,
): Generator<string> {
  const files = Object.values(modules).map((path) => join(root, path));
  const program = ts.createProgram(files, {
    module: ts.ModuleKind.NodeNext,
    target: ts.ScriptTarget.ESNext,
    strict: true,
    noEmit: true,
    allowImportingTsExtensions: true,
    types: ['node'],
    typeRoots: [join(root, 'node_modules/@types')],
  });
  const checker = program.getTypeChecker();
  for (const [module, path] of Object.entries(modules)) {
    const source = program.getSourceFile(join(root, path));
    const symbol = source && checker.getSymbolAtLocation(source);
    if (symbol === undefined) throw new Error(`${path} is no module`);
    for (const exported of checker.getExportsOfModule(symbol)) {
      yield* linesOf(checker, exported, `${module} ${exported.name}`);
    }
  }
}

function* linesOf(checker: ts.TypeChecker, exported: ts.Symbol, name: string): Generator<string> {
  const isAlias = (exported.flags & ts.SymbolFlags.Alias) !== 0;
  const symbol = isAlias ? checker.getAliasedSymbol(exported) : exported;
  const isOnlyType = exported.declarations?.some(ts.isTypeOnlyImportOrExportDeclaration);
  if ((symbol.flags & ts.SymbolFlags.Value) !== 0 && !isOnlyType) {
    yield `export ${name}`;
    yield* memberLines(checker, checker.getTypeOfSymbol(symbol), `${name}(static)`);
  }
  if ((symbol.flags & ts.SymbolFlags.Type) === 0) return;
  yield `type ${name}`;
  const type = checker.getDeclaredTypeOfSymbol(symbol);
  if (!type.isUnion()) yield* memberLines(checker, type, name);
  else for (const one of type.types) yield `type-has ${name} ${checker.typeToString(one)}`;
}

function* memberLines(checker: ts.TypeChecker, type: ts.Type, owner: string): Generator<string> {
  for (const member of checker.getPropertiesOfType(type)) {
    const name = checker.symbolToString(member);
    if (name === 'prototype' || name.startsWith('#')) continue;
    if (member.declarations?.some(isPublic)) yield `member ${owner}.${name}`;
  }
}

/** Excludes private and internal members, and those inherited from Node.js or the language. */
function isPublic(declaration: ts.Declaration): boolean {
  const modifiers = ts.getCombinedModifierFlags(declaration);
  return (
    !declaration.getSourceFile().fileName.includes('/node_modules/') &&
    (modifiers & ts.ModifierFlags.NonPublicAccessibilityModifier) === 0 &&
    !ts.getJSDocTags(declaration).some(({ tagName }) => tagName.text === 'internal')
  );
}
