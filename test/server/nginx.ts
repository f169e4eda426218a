import { spawn } from 'node:child_process';
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { findProgram } from '../../packages/lab/src/torture/servers/programs.ts';
import { endProcess, freePort, havePackage } from '../support/servers/server-tools.ts';
import { until } from './setup.ts';

const installed = () => findProgram('nginx', ['/usr/sbin']);

/** The path of nginx. `undefined` if this machine has none, and none could be installed. */
export const NGINX = havePackage('nginx-light', () => installed() !== undefined) ? installed() : undefined;

const STATUSES = [401, 403, 429] as const;

/** Starts nginx in front of a server, until the end of the test. `reject` makes it respond with a status of its own. */
export async function nginxFor(target: string) {
  const folder = mkdtempSync(join(tmpdir(), 'pawl-nginx-'));
  chmodSync(folder, 0o755);
  const url = `http://127.0.0.1:${await freePort()}`;
  writeFileSync(
    join(folder, 'nginx.conf'),
    `daemon off; master_process off; pid nginx.pid; events {}
    http {
      access_log off;
      ${['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((kind) => `${kind}_temp_path temp;`).join(' ')}
      server {
        listen ${new URL(url).host};
        location / {
          ${STATUSES.map((status) => `if (-f ${folder}/${status}) { return ${status}; }`).join(' ')}
          proxy_pass ${target};
          proxy_set_header Host $http_host;
        }
      }
    }`,
  );
  const child = spawn(String(NGINX), ['-p', folder, '-c', 'nginx.conf', '-e', 'stderr'], {
    stdio: 'inherit',
  });
  onTestFinished(async () => {
    await endProcess(child, 'SIGKILL');
    rmSync(folder, { recursive: true, force: true });
  });
  await until(() =>
    fetch(`${url}/livez`).then(
      ({ ok }) => ok,
      () => false,
    ),
  );
  const reject = (status?: (typeof STATUSES)[number]) => {
    for (const each of STATUSES) rmSync(join(folder, String(each)), { force: true });
    if (status !== undefined) writeFileSync(join(folder, String(status)), '');
  };
  return { url, reject };
}
