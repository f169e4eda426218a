import type { Engine, EngineGuarantees, Finding } from '../../engines/engine.ts';
import { allGuarantees } from '../../engines/guarantees.ts';
import type { Parsed } from '../options.ts';
import { EXIT } from '../output/exit-codes.ts';
import { paint, print, widthOf, wrap } from '../output/terminal.ts';
import { printable, toJson } from '../output/text.ts';
import { openToRead } from '../stores/lock-reader.ts';
import { type StoreLocation, withStore } from '../stores/store.ts';

interface Report {
  /** `null` if Pawl rejects the setup, and it has no store yet. */
  readonly guarantees: EngineGuarantees | null;
  readonly findings: readonly Finding[];
}

/** Runs `pawl engines`: shows what each kind of store guarantees, or checks the store of `--db`. @returns the exit code. */
export async function engines({ options }: Parsed<'engines'>): Promise<number> {
  const { db, json } = options;
  if (db === undefined) {
    process.stdout.write(json ? toJson(allGuarantees) : `${allGuarantees.map(table).join('\n\n')}\n`);
    if (process.env.PAWL_DB && !json)
      print(
        'pawl: No database was checked, because this command ignores PAWL_DB. Pass --db to check one.\n',
        process.stderr,
      );
    return EXIT.ok;
  }
  const { guarantees, findings } = await check({ db, schema: options.schema });
  const text = [...(guarantees ? [table(guarantees)] : []), findingLines(findings)].join('\n\n');
  process.stdout.write(json ? toJson({ guarantees, findings }) : `${text}\n`);
  return EXIT.ok;
}

/** Checks a store. A setup that Pawl rejects becomes a finding, and no store is created for it. */
async function check(location: StoreLocation): Promise<Report> {
  const rejections: Finding[] = [];
  const reportOn = async (engine: Engine | undefined): Promise<Report> => ({
    guarantees: engine?.guarantees ?? null,
    findings: [...rejections, ...((await engine?.check?.()) ?? [])],
  });
  const onUnsafe = (error: Error) => {
    rejections.push({ setting: 'Pawl rejects this setup', warning: error.message });
    throw error;
  };
  try {
    return await withStore({ ...location, onUnsafe }, (_pawl, engine) => reportOn(engine));
  } catch (error) {
    if (rejections.length === 0) throw error;
    const store = await openToRead({ ...location, onUnsafe: () => {} });
    return reportOn(store?.engine).finally(() => store?.close());
  }
}

function table(each: EngineGuarantees): string {
  const lines = [
    ['survives', each.survives],
    ['expiry', `decided by ${each.expiryDecidedBy}`],
    ['tokens', `come from ${each.tokensRestOn}`],
    ['wake-up', each.wakeUp],
    ['grants durable', each.durable ? 'yes' : 'no'],
    ['mutual exclusion', each.mutualExclusion],
    ['needs fencing', 'yes'],
    ['shortest TTL', `${each.minTtlMs} ms; the end of a session is noticed within ${each.sweepMs} ms`],
  ].map(([label = '', text]) => entry(label, 18, text ?? ''));
  return [paint('bold', each.engine), ...lines].join('\n');
}

/** Formats a label with a text to its right, which wraps with a hanging indent. */
function entry(label: string, column: number, text: string): string {
  return wrap(`  ${label.padEnd(column)}${text}`, widthOf(process.stdout), column);
}

function findingLines(findings: readonly Finding[]): string {
  const lines = findings.map(({ setting, warning }) =>
    warning === null
      ? entry('ok', 9, printable(setting))
      : paint('yellow', entry('warning', 9, `${printable(setting)}: ${warning}`)),
  );
  return [
    paint('bold', 'settings of this store'),
    ...(lines.length === 0 ? ['  none of them matters for locks'] : lines),
  ].join('\n');
}
