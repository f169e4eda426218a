import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { PREVIOUS, ROOT } from '../releases/release.ts';
import { havePackage, works } from '../support/servers/server-tools.ts';
import { BrowserPage, CHROMIUM, waitForText } from './browser.ts';
import { Fleet, MINUTE_MS, scrape } from './fleet.ts';

/** A folder for screenshots. */
const { PICTURES } = process.env;
const BOTH = ['PawlLockHeldTooLong', 'PawlLockAwaitedTooLong'];

/**
 * Lets promtool evaluate the shipped rules on real scrapes, which were taken a minute apart.
 *
 * @param servers the scrapes of each server
 * @param firing the names of all alerts that must be firing, by minute
 */
function expectAlerts(servers: Record<string, number>[][], firing: Record<number, string[]>): void {
  const folder = mkdtempSync(join(tmpdir(), 'pawl-rules-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const input_series = servers.flatMap((responses, instance) => {
    // Prometheus adds this series for each scrape that succeeds.
    const scrapes = responses.map((each) => ({ ...each, up: 1 }));
    return Object.keys(scrapes.at(-1)).map((series) => ({
      series: series.replace(/(?:\{(.*)\})?$/, `{job="pawl",instance="${instance}",$1}`),
      values: scrapes.map((each) => each[series] ?? '_').join(' '),
    }));
  });
  const promql_expr_test = Object.entries(firing).map(([minute, names]) => ({
    // The range also finds an alert that fired for a while and stopped.
    expr: 'count by (alertname) (max_over_time(ALERTS{alertstate="firing"}[1d]))',
    eval_time: `${minute}m`,
    exp_samples: names.map((name) => ({ labels: `{alertname="${name}"}`, value: 1 })),
  }));
  const tests = [{ interval: '1m', input_series, promql_expr_test }];
  const file = join(folder, 'test.yaml');
  writeFileSync(file, JSON.stringify({ rule_files: [join(ROOT, 'deploy/alerts.yaml')], tests }));
  execFileSync('promtool', ['test', 'rules', file]);
}

it.skipIf(!havePackage('prometheus', () => works('promtool', ['--version'])))(
  'U3: alerts fire for a hung lock, but not for long-lived leaders, standbys and shards, with servers of both releases',
  { timeout: 300_000 },
  async () => {
    const fleet = new Fleet();
    const urls = [await fleet.server(), await fleet.server((await PREVIOUS.load('pawl/server')).serve)];
    const [today, previous] = [[], []];
    await fleet.startHealthy();
    for (let minute = 0; minute <= 245; minute += 1) {
      if (minute === 180) await fleet.hang();
      today.push(await scrape(urls[0]));
      previous.push(await scrape(urls[1]));
      await fleet.advance(MINUTE_MS);
    }
    const onlyTheHungLock = { 180: [], 200: ['PawlLockAwaitedTooLong'], 245: BOTH };
    expectAlerts([today], onlyTheHungLock);
    expectAlerts([today, previous], onlyTheHungLock);
    for (const gauge of ['pawl_store_longest_hold_seconds', 'pawl_store_longest_wait_seconds'])
      expect(today.map((each) => each[gauge])).toEqual(previous.map((each) => each[gauge]));
  },
);

it.skipIf(CHROMIUM === undefined)(
  'the dashboard warns about a hung lock, but not about long-lived leaders, standbys and shards',
  { timeout: 300_000 },
  async () => {
    const fleet = new Fleet();
    const url = await fleet.server();
    await fleet.startHealthy();
    await fleet.advance(180 * MINUTE_MS);
    const page = await BrowserPage.open(url);
    await page.resize(1366);
    async function photograph(name: string) {
      if (PICTURES) writeFileSync(join(PICTURES, `dashboard-${name}.png`), await page.screenshot(1366, 1500));
    }
    await waitForText(page, '#summary', '18 locks in use, 1 waiter');
    expect(await page.text('#attention')).toContain('Nothing needs attention');
    expect(await page.text('body')).not.toContain('pawl.election');
    await photograph('healthy');

    await fleet.hang();
    await fleet.advance(65 * MINUTE_MS);
    expect(await waitForText(page, '#attention', '1 warning', 'invoice:42', '1 h 5 min')).not.toContain(
      'dispatcher',
    );
    await photograph('hung');
  },
);
