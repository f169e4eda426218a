/** `npm run test:servers -- [SERVER [VERSION]]`: runs the suites on each pinned build, or only on those that you name. */

import { runBuild } from './run-build.ts';
import { BUILDS, type Build, isInSeries } from './versions.ts';

const nameOf = ({ server, version }: Build) => `${server} ${version}`;

const args = process.argv.slice(2);
const [server, series] = args;
const chosen = BUILDS.filter(
  (build) =>
    (server === undefined || build.server.toLowerCase() === server.toLowerCase()) &&
    (series === undefined || isInSeries(build.version, series)),
);
if (chosen.length === 0 || args.length > 2) {
  console.error(`No build matches "${args.join(' ')}". Choose from: ${BUILDS.map(nameOf).join(', ')}.`);
  process.exit(2);
}

const summary: string[] = [];
for (const build of chosen) {
  console.log(`\nTesting ${nameOf(build)}`);
  const startMs = performance.now();
  const { passed, problems } = runBuild(build);
  const seconds = Math.round((performance.now() - startMs) / 1000);
  const isOk = problems.length === 0;
  summary.push(`${isOk ? 'ok    ' : 'FAILED'} ${nameOf(build)}: ${passed} tests passed in ${seconds} s`);
  if (isOk) continue;
  process.exitCode = 1;
  for (const line of [...problems, `To repeat it, run: npm run test:servers -- ${nameOf(build)}`])
    summary.push(`       ${line}`);
}
console.log(`\n${summary.join('\n')}`);
