import { describe, expect, it } from 'vitest';
import { withoutSecrets } from '../../src/errors/secrets.ts';

describe('withoutSecrets', () => {
  it.each([
    ['pg_dump postgres://app:hunter2@db/shop -f a.sql', 'pg_dump postgres://app:…@db/shop -f a.sql'],
    ['postgres://app:hun/ter@2@db:5432/shop', 'postgres://app:…@db:5432/shop'],
    ['postgres://ann@corp:hunter2@db/shop', 'postgres://ann@corp:…@db/shop'],
    ['redis://:hunter2@a,redis://:hunter2@b', 'redis://:…@a,redis://:…@b'],
    ['GET /rates?base=EUR&api_key=hunter2&page=2 failed', 'GET /rates?base=EUR&api_key=…&page=2 failed'],
    ['GET /maps?key=hunter2', 'GET /maps?key=…'],
    ['/a.csv?X-Amz-Signature=hunter2', '/a.csv?X-Amz-Signature=…'],
    ['PGPASSWORD=hunter2 pg_dump', 'PGPASSWORD=… pg_dump'],
    ['AWS_SECRET_ACCESS_KEY=hunter2 aws', 'AWS_SECRET_ACCESS_KEY=… aws'],
    ["psql host=db password='hunter 2' user=app", 'psql host=db password=… user=app'],
    ['mongodump --password hunter2 --out a', 'mongodump --password … --out a'],
    ['mysqldump -u app -phunter2 shop', 'mysqldump -u app -p… shop'],
    ['redis-cli -h cache -a hunter2 save', 'redis-cli -h cache -a … save'],
    ['curl -u app:hunter2 /report', 'curl -u app:… /report'],
    ['{"client_secret":"hun\\"ter2","id":7}', '{"client_secret":…,"id":7}'],
    ['"{\\"password\\":\\"hunter2\\",\\"id\\":7}"', '"{\\"password\\":…,\\"id\\":7}"'],
    ["{ user: 'app', password: 'hunter2' }", "{ user: 'app', password: … }"],
    ['Authorization: token abcdefghij', 'Authorization: token …'],
    ['X-Api-Key: abcdefghij', 'X-Api-Key: …'],
    ['sent Bearer eyJhbGciOiJIUzI1NiJ9.e30.abc', 'sent Bearer …'],
    ['sent Basic YXBwOmh1bnRlcjI=', 'sent Basic …'],
  ])('hides the secret in %s', (text, hidden) => {
    expect(withoutSecrets(text)).toBe(hidden);
    expect(withoutSecrets(hidden)).toBe(hidden);
  });

  it.each([
    'connect ECONNREFUSED 127.0.0.1:5432',
    'GET https://api.example.com:8443/v1/users/ann@example.com?page=2 returned 503',
    'GET http://[::1]:8443/users/ann@example.com',
    'duplicate key value violates unique constraint "invoice_pkey"',
    'password authentication failed for user "app"',
    'Basic authentication is not supported, and Bearer credentials are missing',
    'mkdir -p backups',
  ])('keeps %s', (text) => {
    expect(withoutSecrets(text)).toBe(text);
  });

  // With a quadratic pattern, these would take hours.
  it.each([
    '://',
    '://a:',
    'a',
    'token',
    'token="\\',
    "token:'",
    'token\\":\\"',
    '--',
    'x-',
    'Bearer ',
    'mysql ',
    ' -u a',
  ])('gets through a megabyte of %j', (part) => {
    expect(withoutSecrets(`${part.repeat(2 ** 20 / part.length)}\n"' pwd=hunter2`)).not.toContain('hunter2');
  });
});
