// Loaded with `node --require`: gives a process on Linux what Pawl meets on Windows.
const { ChildProcess } = require('node:child_process');
const fs = require('node:fs');

const failure = (code, syscall) => Object.assign(new Error(`${syscall} ${code}`), { code, syscall });
Object.defineProperty(process, 'platform', { value: 'win32' });

const { kill } = process;
process.kill = (pid, signal) => {
  if (pid < 0) throw failure('ESRCH', 'kill');
  return kill(pid, signal);
};

const killChild = ChildProcess.prototype.kill;
ChildProcess.prototype.kill = function (signal = 'SIGTERM') {
  if (![0, 'SIGINT', 'SIGTERM', 'SIGKILL'].includes(signal)) throw failure('ERR_UNKNOWN_SIGNAL', 'kill');
  return killChild.call(this, signal === 0 ? 0 : 'SIGKILL');
};

// The file FILE.open stands for a program that has FILE open. Each refusal adds a dot to FILE.refused.
const { renameSync } = fs;
fs.renameSync = (from, to) => {
  if (!fs.existsSync(`${to}.open`)) return renameSync(from, to);
  fs.appendFileSync(`${to}.refused`, '.');
  throw failure('EPERM', 'rename');
};
require('node:module').syncBuiltinESMExports();
