/*
 * The rows that may fail, because the library fails in the same way without Pawl, which the test confirms. `quote` is the text in
 * `docs/internals/promises.md` that says so.
 */

const AT_CHECKOUT = /^ended at login: crash/;

export const KNOWN_ISSUES = [
  { subject: /transactions with your own adapter/, failure: AT_CHECKOUT, quote: 'one in your own adapter' },
  {
    subject: /with Sequelize/,
    failure: /^ended at .*: crash/,
    quote: 'Sequelize, on Postgres, MySQL and MariaDB',
  },
  {
    subject: /with Prisma 8|transactions with Prisma$/,
    failure: AT_CHECKOUT,
    quote: "Prisma 8, and Prisma 7's transactions",
  },
  { subject: /with postgres.js, oldest/, failure: / at (login|select): crash/, quote: 'postgres.js 3, if' },
];
