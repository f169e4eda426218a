import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { readJson } from '../../src/input/json.ts';
import { SAVED, SAVED_AS_UTF16 } from './encodings.ts';

class Refused extends Error {}
const read = (input: string | Buffer) => readJson(Buffer.from(input), (problem) => new Refused(problem));

test('reads the same JSON value with or without a BOM, and with every line ending', async () => {
  const saved = fc.constantFrom(...Object.values(SAVED));
  await fc.assert(
    fc.property(fc.jsonValue({ stringUnit: 'binary' }), saved, fc.nat(2), (value, save, indent) => {
      const text = JSON.stringify(value, null, indent);
      expect(read(save(text))).toEqual(JSON.parse(text));
    }),
  );
});

test('parses damaged JSON like JSON.parse, or rejects it with a line and column', async () => {
  const damage = fc.string({ unit: fc.constantFrom(...'{}[]",:\\ \n\t0-.eu/'), maxLength: 2 });
  await fc.assert(
    fc.property(fc.json(), fc.nat(), fc.nat(2), damage, (json, position, cut, put) => {
      const at = position % json.length;
      const text = json.slice(0, at) + put + json.slice(at + cut);
      try {
        expect(read(text)).toEqual(JSON.parse(text));
      } catch (error) {
        if (!(error instanceof Refused)) throw error;
        expect(error.message).toMatch(/line \d+, column \d+|empty/);
        if (!error.message.includes('twice')) expect(() => JSON.parse(text)).toThrow();
      }
    }),
    { numRuns: 1000 },
  );
});

test.each([
  ['{"a":1,"a":1}', 'the field a is given twice, again at line 1, column 8'],
  ['[{},{"b":[{"c":1,\r\n "\\u0063":2}]}]', 'the field [1].b[0].c is given twice, again at line 2, column 2'],
  ['{"a":1,\n}', 'line 2, column 1: remove the comma before }'],
  ['{\n// why\n}', 'JSON has no comments'],
  ["{'a':1}", 'straight double quotes'],
  ['{"a":\u00a01}', 'invisible character'],
  ['{"key":"C:\\pawl"}', 'line 1, column 8: the string is not closed'],
  ['{"a":1', 'the text ends there'],
  ['{}\n{}', 'line 2, column 1: end of file expected'],
  [' \n', 'it is empty'],
  [Buffer.from('{\n"a":"café"}', 'latin1'), 'not UTF-8 at line 2, column 9'],
])('%j is rejected with the cause', (text, cause) => {
  expect(() => read(text)).toThrow(cause);
});

test.each(Object.entries(SAVED_AS_UTF16))('JSON in %s is rejected, with the remedy', (_, save) => {
  expect(() => read(save('{"a":1}'))).toThrow('save it as UTF-8');
});

test('deep nesting is rejected', () => {
  expect(() => read('['.repeat(100_000))).toThrow('nested more than 64 deep');
});

test('a syntax error does not quote the input, which may contain secrets', () => {
  expect(() => read('{"db": S3cret}')).toThrow(/^it is not JSON at line 1, column 8: invalid symbol$/);
});
