/** Decides what the API reference shows, and on which page. */

import { Node, SyntaxKind } from 'ts-morph';
import { type EntryPoints, isPublic, membersOf } from '../declarations.ts';
import { docstringOf } from './docstring.ts';

/** The sections of a page, in order. */
export const SECTIONS = [
  'Functions',
  'Classes',
  'Constants',
  'Types',
  'Errors',
  'Types that are not exported',
] as const;

/** A function with its overloads, a class, a constant or a type. */
export interface Item {
  readonly name: string;
  /** The entry point whose page explains the item. */
  readonly entry: string;
  readonly section: (typeof SECTIONS)[number];
  readonly declarations: readonly [Node, ...Node[]];
}

export class Api {
  /** The exports of each entry point, by name. */
  readonly exports = new Map<string, Map<string, Item>>();
  readonly #items = new Map<Node, Item>();
  readonly #exported: ReadonlySet<Node>;

  constructor(entryPoints: EntryPoints) {
    for (const [entry, file] of entryPoints) {
      const exports = new Map<string, Item>();
      for (const [name, [first, ...rest]] of file.getExportedDeclarations()) {
        if (first === undefined) throw new Error(`${entry} exports ${name}, which has no declaration.`);
        const declarations = [first, ...rest] as const;
        const item = this.#items.get(first) ?? {
          name,
          entry,
          section: sectionOf(declarations),
          declarations,
        };
        this.#items.set(first, item);
        exports.set(name, item);
      }
      this.exports.set(entry, exports);
    }
    this.#exported = new Set(this.#items.keys());
    // The loop also visits the items that it adds.
    for (const item of this.#items.values()) {
      for (const type of this.partsOf(item).flatMap(typesIn)) {
        if (this.#items.has(type)) continue;
        const section = 'Types that are not exported';
        this.#items.set(type, { name: nameOf(type), entry: item.entry, section, declarations: [type] });
      }
    }
  }

  get items(): Item[] {
    return [...this.#items.values()];
  }

  /** The other items that these declarations name. */
  namedIn(nodes: readonly Node[]): Item[] {
    return [...new Set(nodes.flatMap(typesIn))].flatMap((type) => this.#items.get(type) ?? []);
  }

  /** The nearest base class that has an item. */
  baseOf(declaration: Node): Item | undefined {
    const base = Node.isClassDeclaration(declaration) ? declaration.getBaseClass() : undefined;
    if (base === undefined) return undefined;
    return this.#exported.has(base) ? this.#items.get(base) : this.baseOf(base);
  }

  /** The members of a class or an interface. Members inherited from an exported class are documented with that class. */
  membersOf({ declarations: [declaration], section }: Item): Node[] {
    if (Node.isInterfaceDeclaration(declaration))
      return [
        ...declaration.getCallSignatures(),
        ...declaration.getIndexSignatures(),
        ...membersOf(declaration),
      ];
    if (!Node.isClassDeclaration(declaration)) return [];
    const isOwn = (member: Node) =>
      member.getParent() === declaration || !this.#exported.has(member.getParentOrThrow());
    // Omit the constructors that users don't call: those of errors, and those that need an internal object.
    const constructors = declaration.getConstructors().filter((each) => {
      const needed = each.getParameters().filter((parameter) => !parameter.isOptional());
      return section !== 'Errors' && needed.flatMap(typesIn).every((type) => this.#exported.has(type));
    });
    const members = [
      ...constructors,
      ...declaration.getStaticMembers(),
      ...membersOf(declaration).filter(isOwn),
    ];
    return members.filter(isPublic);
  }

  /** The declarations that the page prints for an item. */
  partsOf(item: Item): readonly Node[] {
    return hasMembers(item.declarations[0]) ? this.membersOf(item) : item.declarations;
  }

  /** The exports, their methods, and the options that have no docstring. */
  undocumented(): string[] {
    const isBare = (node: Node) => docstringOf(node).text === '';
    return this.items.flatMap((item) => {
      const isExported = this.#exported.has(item.declarations[0]);
      const own = isExported && item.declarations.every(isBare) ? [item.name] : [];
      const options = /(Options|Settings)$/.test(item.name) ? this.membersOf(item).filter(isBare) : [];
      const names = [...own, ...options.map((option) => `${item.name}.${nameOf(option)}`)];
      return names.map((name) => `${item.entry}: ${name}`);
    });
  }
}

export function hasMembers(declaration: Node): boolean {
  return Node.isClassDeclaration(declaration) || Node.isInterfaceDeclaration(declaration);
}

export function nameOf(node: Node): string {
  if (Node.isConstructorDeclaration(node)) return 'constructor';
  if (Node.isIndexSignatureDeclaration(node)) return `[${node.getKeyName()}]`;
  return Node.hasName(node) ? node.getName() : 'call';
}

function sectionOf(declarations: Item['declarations']): Item['section'] {
  const [first] = declarations;
  if (Node.isFunctionDeclaration(first)) return 'Functions';
  if (Node.isClassDeclaration(first)) return first.getType().getProperty('stack') ? 'Errors' : 'Classes';
  return Node.isVariableDeclaration(first) ? 'Constants' : 'Types';
}

/** The declarations of the types of Pawl that a declaration names. */
function typesIn(node: Node): Node[] {
  const names = [
    ...node.getDescendantsOfKind(SyntaxKind.TypeReference).map((each) => each.getTypeName()),
    ...node.getDescendantsOfKind(SyntaxKind.ImportType).flatMap((each) => each.getQualifier() ?? []),
  ];
  return names
    .flatMap((name) => {
      const symbol = name.getSymbol();
      return (symbol?.getAliasedSymbol() ?? symbol)?.getDeclarations()[0] ?? [];
    })
    .filter((type) => hasMembers(type) || Node.isTypeAliasDeclaration(type))
    .filter((type) => !type.getSourceFile().isInNodeModules());
}
