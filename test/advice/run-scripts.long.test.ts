import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { describe, expect, it, onTestFinished } from 'vitest';
import { Bench, PAWL } from '../cli/cli.ts';
import { CHECKOUT } from '../samples/assemble.ts';
import { haveRedis, RedisServer } from '../support/servers/redis-server.ts';
import { havePackage, works } from '../support/servers/server-tools.ts';

const bench = new Bench();
const haveBusybox = havePackage('busybox', () => works('busybox', ['true']));
/** Stands for cron or a service manager, which leaves no process of its own between the signal and the command. */
const AS_NOBODY = 'setpriv --reuid=65534 --regid=65534 --clear-groups';
const canChangeUser = works('sh', ['-c', `${AS_NOBODY} ${process.execPath} --check ${PAWL}`]);

/** A step that hangs in a child process, which ignores SIGTERM and prints its ID. */
const STEP = `sh -c '(trap "" TERM; exec sleep 600) & echo $! ready; wait'`;

/** The page's command line that contains `text`, with its placeholders filled in. */
function advised(text: string, command: string): string {
  const lines = CHECKOUT.read('docs/reference/run.md').match(/(?<=`pawl run LOCK )[^`]*(?=COMMAND`)/g);
  const line = lines.find((each) => each.includes(text));
  return line.replace('10m', '4s') + command;
}

function script(text: string): string {
  writeFileSync(bench.path('job.sh'), text);
  return `sh ${bench.path('job.sh')}`;
}

async function start(args: string) {
  const holder = bench.shell(`exec $PAWL run x ${args}`);
  const exit = once(holder.child, 'exit');
  await holder.prints('ready');
  const [pid] = holder.stdout.split(' ');
  const isStepRunning = () => works('grep', ['-q', '^State:.[^Z]', `/proc/${pid}/status`]);
  expect(isStepRunning()).toBe(true);
  return { holder, exit, isStepRunning };
}

describe.runIf(process.platform === 'linux')('a script under pawl run', () => {
  it.for(['', 'busybox '])(
    'H1: --max-hold stops a hung pipeline in %ssh (docs/reference/run.md)',
    async (prefix, { skip }) => {
      skip(prefix !== '' && !haveBusybox);
      const { exit, isStepRunning } = await start(advised('--max-hold', prefix + script(`${STEP} | cat`)));
      expect(await exit).toEqual([121, null]);
      await expect.poll(isStepRunning).toBe(false);
    },
  );

  it("H2: holds the shared lock until another user's command has cleaned up after SIGTERM (docs/reference/run.md)", async ({
    skip,
  }) => {
    skip(!canChangeUser || !haveRedis());
    const redis = new RedisServer();
    await redis.start();
    onTestFinished(() => redis.stop());
    const store = `redis://127.0.0.1:${redis.port}`;
    // A second SIGTERM would end this program in the middle of its cleanup.
    const program = `process.once("SIGTERM", () => setTimeout(process.exit, 3000, 7));
      console.log(process.getuid(), "ready"); setTimeout(() => {}, 60000)`;
    const [, line] = /as another user.*?`pawl (run LOCK [^`]*)COMMAND`/.exec(
      CHECKOUT.read('docs/reference/run.md'),
    );
    const args = line.replace('STORE', store).replace('USER', 'nobody');
    const launcher = line.includes('USER') ? '' : AS_NOBODY;
    const holder = bench.shell(`exec ${launcher} $PAWL ${args} ${process.execPath} -e '${program}'`);
    await holder.prints('65534 ready');
    const rival = await bench.run('run', 'LOCK', '--db', store, '--wait', '0', '--', 'true');
    holder.child.kill('SIGTERM');
    expect(await holder.ended).toMatchObject({ code: 7 });
    expect(rival).toMatchObject({ code: 75 });
  });

  it('H2: lets a program under exec clean up for more than 5 seconds (docs/reference/run.md)', async () => {
    const program = `sh -c 'trap "sleep 6; exit 7" TERM; echo $$ ready; while :; do sleep 0.1; done'`;
    const { holder, exit } = await start(`-- ${script(`exec ${program}`)}`);
    holder.child.kill('SIGTERM');
    expect(await exit).toEqual([7, null]);
  });

  it('keeps running and holds its lock after SIGHUP, with nohup (docs/reference/run.md)', async () => {
    const { holder, exit } = await start(advised('nohup', script('echo $$ ready; read code; exit $code')));
    holder.child.kill('SIGHUP');
    expect(await bench.start(['run', 'x', '--wait', '1s', '--', 'true']).ended).toMatchObject({ code: 75 });
    holder.child.stdin.end('7\n');
    expect(await exit).toEqual([7, null]);
  });

  it('keeps its log and its exit code if a slow tee is outside (docs/reference/run.md)', async () => {
    const pipeline = `$PAWL run x -- ${script('echo failed; exit 7')} | (sleep 2; tee ${bench.path('log')})`;
    expect(await bench.shell(`bash -c 'set -o pipefail; ${pipeline}'`).ended).toMatchObject({ code: 7 });
    expect(readFileSync(bench.path('log'), 'utf8')).toBe('failed\n');
  });

  it.for(['', 'busybox '])(
    'J1: runs once for a tick from %sdate, on machines in different time zones (docs/reference/run.md)',
    async (prefix, { skip }) => {
      skip(prefix !== '' && !haveBusybox);
      const commands = CHECKOUT.read('docs/reference/run.md').match(/(?<=`)date -[^`]*/g);
      for (const date of commands) {
        const run = async (zone: string, seconds: number) => {
          const { stdout } = await bench.shell(`TZ=${zone} ${prefix}${date} -d @${1_767_236_400 + seconds}`)
            .ended;
          return bench.run('run', date, '--tick', stdout.trim(), '--', 'true');
        };
        expect([await run('EST5', 0), await run('JST-9', 20), await run('EST5', 86_400)]).toMatchObject([
          { code: 0, stderr: '' },
          { code: 0, stderr: expect.stringContaining('is done') },
          { code: 0, stderr: '' },
        ]);
      }
    },
  );
});
