import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { settingsForMysql2 } from '../../src/engines/mysql/url.ts';
import { urlForPg } from '../../src/engines/postgres/url.ts';
import { rejectPlainText } from '../../src/input/tls-parameters.ts';
import { UrlParameters } from '../../src/input/url-parameters.ts';

/* None of these tests connects. `connection-strings.long.test.ts` tries some of the same parameters on real servers. */

// `pg` ignores most of these parameters, and Pawl warns of that.
beforeEach(() => {
  const emitWarning = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  return () => emitWarning.mockRestore();
});

const forPg = (query: string, host = 'db.example') =>
  urlForPg('address', { scheme: 'postgres', url: `postgres://app@${host}/shop?${query}` });
const forMysql = async (query: string) =>
  settingsForMysql2('address', `mysql://app@db.example/shop?${query}`);
const REJECTED = { code: 'PAWL_INVALID_ARGUMENT' };

const DEMANDS = [
  'sslaccept=strict',
  'ssl[rejectUnauthorized]=true',
  'rejectUnauthorized=1',
  'reject_unauthorized=yes',
  'verifyServerCertificate=true',
  'ssl_verify_identity=true',
  'ssl_cert_reqs=CERT_REQUIRED',
  'ssl_check_hostname=true',
  'verify=full',
  'sslMode=VERIFY_IDENTITY',
  'trustServerCertificate=false',
  'insecureSkipVerify=false',
];
const WAIVERS = [
  'sslaccept=accept_invalid_certs',
  'rejectUnauthorized=false',
  'verifyServerCertificate=false',
  'trustServerCertificate=true',
  'skip-verify=true',
  'insecureAuth=false',
];

describe('a connection string that demands a verified certificate', () => {
  it.each(DEMANDS)('is rejected for Postgres with %s, unless pg verifies it anyway', async (demand) => {
    for (const other of ['', '&sslmode=no-verify', '&sslmode=require&uselibpqcompat=true'])
      await expect(forPg(demand + other)).rejects.toMatchObject(REJECTED);
    await forPg(`${demand}&sslmode=verify-full`);
  });

  it.each(DEMANDS)('gets that from MySQL with %s, or is rejected', async (demand) => {
    for (const other of ['', '&useSSL=true', '&ssl={"rejectUnauthorized":false}'])
      expect(
        await forMysql(demand + other).then(
          ({ ssl }) => ssl,
          (error) => error,
        ),
      ).toSatisfy((found) => found?.rejectUnauthorized === true || found?.code === REJECTED.code);
  });

  it.each([
    ['PGSSLMODE', 'verify_full'],
    ['PGSSLROOTCERT', 'system'],
  ])(
    'is rejected if only %s=%s does, unless the string chooses or names a Unix socket',
    async (name, value) => {
      vi.stubEnv(name, value);
      onTestFinished(() => void vi.unstubAllEnvs());
      await expect(forPg('')).rejects.toThrow(name);
      for (const query of ['sslmode=verify-full', 'sslmode=disable']) await forPg(query);
      await forPg('', '%2Frun%2Fpostgresql');
    },
  );
});

it.each(WAIVERS)('%s is no demand', async (waiver) => {
  await expect(forPg(waiver)).resolves.toContain(waiver);
  await expect(forMysql(waiver)).resolves.toBeDefined();
});

it.each([
  ['ssl_cert_reqs=required', true],
  ['rejectUnauthorized=true', true],
  ['ssl_cert_reqs=none', false],
  ['skip_verify=true', false],
  ['tlsInsecure=false', false],
  ['ssl=false&ssl_cert_reqs=required', false],
])('on a store that is reached in plain text, %s is rejected: %s', (query, isRejected) => {
  const check = expect(() =>
    rejectPlainText(new UrlParameters('address', `redis://cache.example?${query}`), ''),
  );
  if (isRejected) check.toThrow('plain text');
  else check.not.toThrow();
});
