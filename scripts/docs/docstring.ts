import { Node } from 'ts-morph';

export interface Docstring {
  readonly text: string;
  readonly tags: readonly (readonly [name: string, text: string])[];
}

/** Reads the comment itself, because the compiler has no docstrings for the properties of an object literal. */
export function docstringOf(node: Node): Docstring {
  const commented = (Node.isVariableDeclaration(node) && node.getVariableStatement()) || node;
  const comment = commented.getLeadingCommentRanges().at(-1)?.getText() ?? '';
  const body = comment.startsWith('/**') ? comment.slice(3, -2).replace(/^ *\* ?/gm, '') : '';
  const [text = '', ...tags] = body.split(/(?:^|\s)@(?=(?:param|returns|throws)\b)/);
  return {
    text: text.trim(),
    tags: tags.map((tag) => {
      const [name = '', ...words] = tag.trim().split(/\s+/);
      return [name, words.join(' ')];
    }),
  };
}

/** Takes the sentence `Default: …` out of the description of an option. */
export function splitDefault(text: string): [description: string, otherwise: string] {
  const [sentence, otherwise = ''] = /\s*\bDefault:\s((?:`[^`]*`|[^`])*?)(?:\.(?=\s|$)|$)/.exec(text) ?? [''];
  return [text.replace(sentence, '').trim(), otherwise];
}
