import { describe, expect, it } from 'vitest';
import { havePostgres } from '../engines/postgres-server.ts';
import { Application } from './application.ts';
import { losesNoUpdate } from './faults.ts';
import { followReadme } from './readme.ts';

const path = '/api/events/1/seats';

describe.skipIf(!havePostgres())('examples/next', () => {
  const app = new Application('examples/next');

  it('S7: built by Turbopack, it sells each seat once, although holders are killed and paused', async () => {
    const { url, rows } = await app.database();
    await losesNoUpdate({
      start: (env) => app.start({ DATABASE_URL: url, ...env }),
      path,
      count: async () => (await rows('SELECT sold FROM event'))[0].sold,
    });
  });

  it('S2: built by webpack, it sells each seat once', async () => {
    await app.run('npm run build -- --webpack');
    const replica = await app.start({ DATABASE_URL: (await app.database()).url });
    const answers = await Promise.all([1, 2, 3].map(() => replica.post(path)));
    expect(answers.map(({ body }) => body.seat ?? body).sort()).toEqual([1, 2, 3]);
  });

  it('works as its README says', () => followReadme(app, { prints: [/\{"seat":1\}/, /\{"seat":2\}/] }));
});
