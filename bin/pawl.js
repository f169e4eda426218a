#!/usr/bin/env node
// Even a very old Node must be able to start this file, so that it can print which version Pawl needs. So use only old syntax and
// static imports of old modules here.
import { existsSync } from 'node:fs';

var NEEDED = [20, 19];
var UNAVAILABLE = 69;

var version = process.versions.node.split('.').map(Number);
if (version[0] < NEEDED[0] || (version[0] === NEEDED[0] && version[1] < NEEDED[1])) {
  console.error(
    'pawl needs Node ' +
      NEEDED.join('.') +
      ' or newer, but this is Node ' +
      process.versions.node +
      ' (' +
      process.execPath +
      ').',
  );
  process.exitCode = UNAVAILABLE;
} else {
  start();
}

function start() {
  silenceSqliteWarning();
  var source = new URL('../src/cli/main.ts', import.meta.url);
  var main =
    process.features.typescript && existsSync(source)
      ? source
      : new URL('../dist/cli/main.js', import.meta.url);
  import(main.href)
    .then((cli) => cli.main(process.argv.slice(2)))
    .then(
      (exitCode) => {
        process.exitCode = exitCode;
        if (exitCode !== 0) setTimeout(leave, 20).unref();
      },
      (error) => {
        console.error(error);
        process.exitCode = 70;
      },
    );
}

// After a failure, calls to a silent store may still be open. They must not keep the process running beyond `--wait`.
function leave() {
  process.stdout.write('', () => process.stderr.write('', () => process.exit()));
}

// Hides Node's warning that its SQLite module is experimental. Users of `pawl` can do nothing about this warning.
function silenceSqliteWarning() {
  var emitWarning = process.emitWarning;
  process.emitWarning = (warning, ...rest) => {
    if (String(warning).indexOf('SQLite is an experimental feature') === 0) return;
    emitWarning.call(process, warning, ...rest);
  };
}
