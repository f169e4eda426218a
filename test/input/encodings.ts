/** The ways in which editors and shells save a text. */
export const SAVED: Record<string, (text: string) => Buffer> = {
  'UTF-8': (text) => Buffer.from(text),
  'UTF-8 with a BOM': (text) => Buffer.from(`\ufeff${text}`),
  CRLF: (text) => Buffer.from(`${text}\n`.replaceAll('\n', '\r\n')),
  'a final newline': (text) => Buffer.from(`${text}\n`),
};

const utf16be = (text: string) => Buffer.from(text, 'utf16le').swap16();

/** How PowerShell and some editors on Windows save a text. */
export const SAVED_AS_UTF16: typeof SAVED = {
  'UTF-16LE with a BOM and CRLF': (text) =>
    Buffer.from(`\ufeff${text}\n`.replaceAll('\n', '\r\n'), 'utf16le'),
  'UTF-16BE with a BOM': (text) => utf16be(`\ufeff${text}`),
  'UTF-16LE': (text) => Buffer.from(text, 'utf16le'),
  'UTF-16BE': utf16be,
};
