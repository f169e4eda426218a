import { nameProblem } from '../core/names.ts';
import { isObject } from '../core/record-shapes.ts';
import { describe } from '../errors/describe.ts';
import { InvalidArgumentError } from '../errors/index.ts';
import { invalidArgument } from '../errors/invalid-argument.ts';
import { RIGHTS } from './principal.ts';

type Checks = Readonly<Record<string, readonly [expected: string, isValid: (value: unknown) => boolean]>>;

const CLIENT: Checks = {
  name: ['a string', (value) => typeof value === 'string'],
  permissions: ['a list of prefixes with their rights', Array.isArray],
  expiresAtMs: ['ms since the epoch', (value) => value === undefined || Number.isFinite(value)],
};
const WITH_TOKEN: Checks = {
  ...CLIENT,
  sha256: [
    'the SHA-256 of the token, 64 hexadecimal digits',
    (value) => typeof value === 'string' && /^[0-9a-f]{64}$/i.test(value),
  ],
};
const WITH_CERTIFICATE: Checks = {
  ...CLIENT,
  certificate: ['a name in the certificate', (value) => typeof value === 'string' && value !== ''],
};
const PERMISSION: Checks = {
  prefix: ['the beginning of a name, or ""', (value) => value === '' || nameProblem(value) === undefined],
  rights: [
    `a list of some of the rights ${RIGHTS.join(', ')}`,
    (value) => Array.isArray(value) && value.every((right) => RIGHTS.includes(right)),
  ],
};

/** Checks the option `auth`. @throws InvalidArgumentError that names the place, such as `auth[2].permissions[0].rights`. */
export function checkClients(clients: unknown): void {
  if (!Array.isArray(clients) || clients.length === 0)
    throw new InvalidArgumentError(
      'auth',
      'a list of at least one entry as pawl token prints it',
      redacted(clients),
    );
  const firstWith = new Map<string, number>();
  for (const [i, client] of clients.entries()) {
    const hasCertificate = isObject(client) && 'certificate' in client;
    if (hasCertificate && 'sha256' in client)
      throw new InvalidArgumentError(
        'auth.certificate',
        `in its own entry, without sha256 (at auth[${i}])`,
        client.certificate,
      );
    checkFields(client, hasCertificate ? WITH_CERTIFICATE : WITH_TOKEN, `auth[${i}]`);
    for (const [j, permission] of client.permissions.entries())
      checkFields(permission, PERMISSION, `auth[${i}].permissions[${j}]`, 'auth.permissions');
    const what = hasCertificate ? 'certificate' : 'access token';
    const key = `${what} ${client.certificate ?? client.sha256.toLowerCase()}`;
    if (firstWith.has(key))
      throw invalidArgument(
        'auth',
        `auth[${firstWith.get(key)}] and auth[${i}] have the same ${what}, so only one of them could apply. Merge their permissions into one entry, or give each its own ${what}.`,
      );
    firstWith.set(key, i);
  }
}

function checkFields(entry: unknown, checks: Checks, place: string, parameter?: string): void {
  const expected = `a list of entries with the fields ${Object.keys(checks).join(', ')}`;
  if (!isObject(entry))
    throw new InvalidArgumentError(parameter ?? 'auth', `${expected} (at ${place})`, redacted(entry));
  // With a misspelt `expiresAtMs`, for example, a token would never expire.
  const unknown = Object.keys(entry).find((field) => !Object.hasOwn(checks, field));
  if (unknown !== undefined)
    throw new InvalidArgumentError(
      parameter ?? 'auth',
      `${expected} (at ${place}.${unknown})`,
      'an unknown field',
    );
  for (const [field, [wanted, isValid]] of Object.entries(checks)) {
    if (isValid(entry[field])) continue;
    const [name, value] = [parameter ?? `auth.${field}`, entry[field]];
    const rule = `${wanted} (at ${place}.${field})`;
    if (field === 'rights' && Array.isArray(value)) {
      const wrong = value.find((right) => !RIGHTS.includes(right));
      throw invalidArgument(name, `${name} must be ${rule}, but it contains ${describe(wrong)}.`);
    }
    throw new InvalidArgumentError(name, rule, field === 'sha256' ? redacted(value) : value);
  }
}

/** Keeps a string out of error messages, in case it is an access token in the wrong place. */
function redacted(value: unknown): unknown {
  return typeof value === 'string' ? 'another string' : value;
}
