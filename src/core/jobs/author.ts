/**
 * Names an operator in a sentence. A lock server records the name that it has checked, and then the one that its client gave, as in
 * `ci (says: "anna")`. Without authentication, the first is `anybody`. `dashboard/text.js` has the same words.
 */
export function authorText(by: string): string {
  const [, verified = by, claimed] = /^(.*?) \(says: (".*")\)$/s.exec(by) ?? [];
  const name = verified === 'anybody' ? 'somebody' : verified;
  return claimed === undefined ? name : `${name} who gave the name ${claimed} (not verified)`;
}
