/*
 * Errors quote URLs, command lines and request bodies, and Pawl stores some errors for operators to read. Any client can send such
 * a text, so each pattern here must take linear time: it either has a bounded length, or never fails after its unbounded part.
 */

const SECRET_NAME =
  '(?:pass(?:word|wd|phrase)|pwd|secret|token|signature|credentials?|(?:api|access|account|private|secret)[_-]?key)';
const QUOTED = `"[^"\\\\]*(?:\\\\.[^"\\\\]*){0,1000}"?|'[^']*'?`;

/** Each pattern has the text to keep in its first group, followed by the secret. */
const secretPatterns = () => [
  // `password=…` in a URL, a command line or an environment, and `--password …`.
  String.raw`((?:${SECRET_NAME}|[?&](?:key|sig|pass|auth))=|--[\w-]{0,30}${SECRET_NAME} (?!-))(?:${QUOTED}|[^\s&]+)`,
  // `"password": "…"` in JSON, and `password: '…'` in a printed object.
  `(${SECRET_NAME}["']?: ?)(?:${QUOTED})`,
  // The same in JSON that is itself quoted as JSON.
  String.raw`(${SECRET_NAME}\\": ?)\\"[^"]*"?`,
  // Headers. An ordinary word after "Bearer" or "Basic" has no digit, and is short.
  String.raw`(authorization["']?: ?["']?(?:\w{1,20} )?|x-[\w-]{0,30}(?:key|token): )[\w.~+/=-]{8,}`,
  String.raw`(\b(?:Bearer|Basic) )(?=[a-z]{0,20}[\d=_+/]|[\w.-]{20})[\w.~+/=-]{8,}`,
  // The `-pSECRET` of MySQL's tools, the `-a SECRET` of Redis's and the `-u user:SECRET` of curl.
  String.raw`(\b(?:mysql|mariadb)[\w-]{0,10} (?:[^\n]{0,300}? )?-p|\bredis-cli (?:[^\n]{0,300}? )?-a |\bmongo\w{0,10} (?:[^\n]{0,300}? )?-p | (?:-u|--user) [^\s:]{1,100}:)\S+`,
];

/** Hides the passwords, tokens and keys that it recognizes in a text, such as an error's message, and keeps the rest. */
export function withoutSecrets(text: string): string {
  return secretPatterns().reduce(
    (rest, pattern) => rest.replace(new RegExp(pattern, 'gi'), '$1…'),
    text.replace(/:\/\/\S+/g, withoutUrlPasswords),
  );
}

/** @param urls a run of text from `://` to the next space, which can have further URLs in it */
function withoutUrlPasswords(urls: string): string {
  return urls.split('://').map(withoutUrlPassword).join('://');
}

/** A password can contain `/` and `@`, if nobody has escaped it. But `host:8443/ann@example.com` has none. */
function withoutUrlPassword(rest: string): string {
  const user = /^[^:/[]*:/.exec(rest)?.[0];
  if (user === undefined || /^\d{1,5}[/?#"',]/.test(rest.slice(user.length))) return rest;
  const hostAt = rest.lastIndexOf('@');
  return hostAt < user.length ? rest : `${user}…${rest.slice(hostAt)}`;
}
