/**
 * Finds a name in `options` that is not valid. In TypeScript the compiler finds such mistakes, but JavaScript and JSON have no
 * compiler.
 *
 * @param known an object whose keys are the valid names.
 * @returns the wrong name and advice on what to write instead; `undefined` if all names are valid.
 */
export function unknownOption(
  options: object,
  known: object,
): { readonly name: string; readonly advice: string } | undefined {
  for (const name of Object.keys(options)) {
    if (Object.hasOwn(known, name)) continue;
    const names = Object.keys(known);
    const [wrong, ...all] = [name, ...names].map((each) => each.toLowerCase());
    const near = names[all.findIndex((each) => each.startsWith(wrong ?? '') || wrong?.startsWith(each))];
    const advice = near === undefined ? `use one of these: ${names.join(', ')}` : `did you mean ${near}?`;
    return { name, advice: `There is no option "${name}"; ${advice}` };
  }
  return undefined;
}
