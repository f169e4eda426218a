import { missingValueIn } from '../runtime/suspicious-names.ts';
import { quoted } from '../runtime/warnings.ts';
import { invalidArgument } from './invalid-argument.ts';

/** @throws InvalidArgumentError for a lock name such as `invoice:undefined` */
export function checkBuiltName(name: string): void {
  const missing = missingValueIn(name);
  if (missing === undefined) return;
  throw invalidArgument(
    'name',
    `The lock name ${quoted(name)} contains "${missing}", so unrelated calls would share it. Check the values that you build it from. ` +
      'If the name is right, keep it, and create the client with { allowAnyName: true }.',
  );
}
