#!/usr/bin/env node
// An old Node must be able to run this file and print the message below. So use only old syntax and old modules here.
import { existsSync } from 'node:fs';
import module from 'node:module';

if (Number.parseInt(process.versions.node, 10) < 26) {
  console.error(`pawl-lab needs Node 26 or newer, but this is Node ${process.versions.node}.`);
  process.exit(69);
}

const source = new URL('../src/main.ts', import.meta.url);
const inWorkspace = existsSync(source);
if (inWorkspace) {
  // The page strips the types of these sources, which Node calls experimental. A user can't change that, so hide the warning.
  process.removeAllListeners('warning');
  // With this condition, Node also loads the package `pawl` from its TypeScript sources.
  module.registerHooks({
    resolve: (name, context, next) =>
      next(name, { ...context, conditions: [...context.conditions, 'pawl-source'] }),
  });
}
const { main } = await import(inWorkspace ? source.href : new URL('../dist/main.js', import.meta.url).href);
process.exitCode = await main(process.argv.slice(2));
