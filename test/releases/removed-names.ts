/** One level of a line of the surface: what it identifies, and what the changelog calls it. */
interface Level {
  readonly item: string;
  readonly name: string;
}

/** The levels of a line, the outermost first. A member, for example, is part of an export, which is part of an entry point. */
function levelsOf(line: string): Level[] {
  const [item] = line.split(': ');
  const words = item.split(' ');
  const [kind, scope, last = scope] = words;
  const command = { item: `command ${scope}`, name: `pawl ${scope}` };
  if (kind === 'command') return [command];
  if (kind === 'flag' || kind === 'variable') return [command, { item, name: last }];
  if (kind !== 'export') return [{ item, name: words.at(-1) }];
  const [exported, member] = last.split('.');
  return [
    { item: `entry point ${scope}`, name: scope },
    { item: `export ${scope} ${exported}`, name: exported },
    ...(member === undefined ? [] : [{ item, name: member }]),
  ];
}

/** What the surface `before` has and `after` lacks. If a whole is gone, its parts are left out. */
export function removedNames(before: readonly string[], after: readonly string[]): Level[] {
  const kept = new Set(after.flatMap(levelsOf).map(({ item }) => item));
  const removed = before.flatMap((line) => levelsOf(line).find(({ item }) => !kept.has(item)) ?? []);
  return [...new Map(removed.map((level) => [level.name, level])).values()];
}
