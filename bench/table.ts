/** Prints a table. The first row names the columns. Numbers get three significant digits. */
export function printTable(title: string, rows: readonly (readonly (string | number)[])[]): void {
  const cells = rows.map((row) =>
    row.map((cell) => cell.toLocaleString('en', { maximumSignificantDigits: 3 })),
  );
  const widths = cells[0].map((_, column) => Math.max(...cells.map((row) => row[column].length)));
  console.log(`\n${title}`);
  for (const [name, ...rest] of cells)
    console.log(
      `  ${name.padEnd(widths[0])}${rest.map((cell, i) => cell.padStart(widths[i + 1] + 3)).join('')}`,
    );
}
