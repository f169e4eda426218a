import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/index.ts';
import { freePort, havePackage, works } from '../support/servers/server-tools.ts';

const root = fileURLToPath(new URL('../../', import.meta.url));
const page = readFileSync(join(root, 'docs/monitoring.md'), 'utf8');
const [, configuration] = /^```yaml\n(rule_files.*?)^```/ms.exec(page);

it.skipIf(!havePackage('prometheus', () => works('prometheus', ['--version'])))(
  'docs/monitoring.md: Prometheus fires the alert for a job that has stopped, and ends it after a success',
  { timeout: 420_000 },
  async () => {
    const cwd = mkdtempSync(join(tmpdir(), 'pawl-alert-'));
    onTestFinished(() => rmSync(cwd, { recursive: true }));
    // The page's configuration reads the rules from the installed package.
    mkdirSync(join(cwd, 'node_modules'));
    symlinkSync(root, join(cwd, 'node_modules/pawl'));
    const PAWL_DB = join(cwd, 'locks.db');
    function start(command: string, ...args: string[]) {
      const child = spawn(command, args, { cwd, env: { ...process.env, PAWL_DB }, stdio: 'ignore' });
      const exited = once(child, 'exit');
      onTestFinished(() => child.kill('SIGKILL') && exited);
    }

    const [port, web] = [await freePort(), `127.0.0.1:${await freePort()}`];
    const quickly = 'global: { scrape_interval: 1s, evaluation_interval: 1s }\n';
    writeFileSync(join(cwd, 'prometheus.yml'), quickly + configuration.replace('7295', String(port)));
    start(process.execPath, join(root, 'bin/pawl.js'), 'serve', '--port', String(port));
    start(
      'prometheus',
      '--config.file=prometheus.yml',
      `--web.listen-address=${web}`,
      '--storage.tsdb.path=data',
    );
    async function firing() {
      const { data } = await (await fetch(`http://${web}/api/v1/alerts`)).json();
      return data.alerts.filter(({ state }) => state === 'firing').map(({ labels }) => labels.alertname);
    }

    await using pawl = await connect(PAWL_DB);
    const runJob = (overdueAfterMs: number) =>
      pawl.oncePer('sync', { everyMs: 1000 }, () => {}, { overdueAfterMs });
    await runJob(2000);
    await expect.poll(firing, { timeout: 120_000, interval: 500 }).toEqual(['PawlJobOverdue']);
    await runJob(7_200_000);
    // The alert keeps firing for three minutes after its cause.
    await expect.poll(firing, { timeout: 300_000, interval: 500 }).toEqual([]);
  },
);
