import { assembly } from './assembly.ts';
import { blocks } from './blocks/index.ts';
import type { Chapter, Measured, Shown, Table } from './lesson.ts';
import { sentence, textOf } from './render.ts';

const INTRODUCTION = `# The lab's lessons

The lab shows why a correct lock is not enough to protect your data. Each lesson asks a question, runs an experiment, and explains the result. Click a question to see its answer.

The experiments are deterministic simulations, so every machine gets the same figures. Run them in a checkout, after \`npm ci\`:

\`\`\`sh
npx pawl-lab page --out lab.html       # saves an interactive page to open in a browser
npx pawl-lab                           # prints these lessons in the terminal
npx pawl-lab --block 2 --pause 12      # repeats lesson 2 with a pause of 12 seconds
npx pawl-lab --verify                  # checks the claims with independent code
\`\`\`

In the terminal, each lesson also explains the key lines of its code, and shows a second experiment. With \`--predict\`, you guess each result first.

The command \`npx pawl-lab --markdown\` generates this page.
`;

/** The files with the charts. The keys are the titles of the chapters that show them. */
const PLOTS: Readonly<Record<string, string>> = {
  'Sizing the lease': 'lease-size.svg',
  'Lock convoys': 'convoy.svg',
  'The assembly': 'check-gap.svg',
};

/** All lessons as one page of documentation. */
export async function markdown(): Promise<string> {
  const chapters = [...blocks, assembly];
  const parts = await Promise.all(
    chapters.map(async (chapter) => {
      const title = 'number' in chapter ? `${chapter.number}. ${chapter.title}` : chapter.title;
      return `## ${title}\n\n${await text(chapter, await chapter.measure())}`;
    }),
  );
  return `${[INTRODUCTION, ...parts].join('\n')}`;
}

async function text(chapter: Chapter, measured: Measured): Promise<string> {
  const { title, lesson, question, more, sources } = chapter;
  const plot = PLOTS[title];
  const paragraphs = [
    `**${sentence(lesson)}**`,
    `<details><summary>${question.text}</summary>${await question.answer()}</details>`,
    measured.setting,
    shown(measured),
    ...(plot === undefined ? [] : [`![${title}](${plot})`]),
    `**In real systems.** ${more.join('\n\n')}`,
    ...(sources.length === 0 ? [] : [`Further reading: ${sources.join('; ')}.`]),
  ];
  return `${paragraphs.join('\n\n')}\n`;
}

function shown({ table, finding }: Shown): string {
  return `${tableOf(table)}\n\n${finding}`;
}

function tableOf({ columns, rows }: Table): string {
  const line = (cells: readonly string[]) => `| ${cells.join(' | ')} |`;
  return [line(columns), line(columns.map(() => '---')), ...rows.map((row) => line(row.map(textOf)))].join(
    '\n',
  );
}
