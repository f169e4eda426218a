import { parseToken } from '../tokens/token.ts';
import type { Grant, Notification } from './commands.ts';
import { hasNotificationFields } from './record-shapes.ts';
import type { Version } from './records.ts';

export function encodeNotification(notification: Notification): string {
  if (notification.kind !== 'granted') return JSON.stringify(notification);
  const grants = notification.grants.map((grant) => ({ ...grant, token: grant.token?.toString() }));
  return JSON.stringify({ ...notification, grants });
}

/**
 * Reads a message that a node sent with a commit.
 *
 * @param version the version of the commit
 * @returns `undefined` if the message cannot be read. This does no harm, because waiting clients also ask the store from time to
 *   time.
 */
export function decodeNotification(message: string, version: Version): Notification | undefined {
  let notification: unknown;
  try {
    notification = JSON.parse(message);
  } catch {
    return undefined;
  }
  if (!isNotification(notification)) return undefined;
  if (notification.kind !== 'granted') return notification;
  const grants: Grant[] = notification.grants.map((grant) => ({
    ...grant,
    token: parseToken(grant.token) ?? version,
  }));
  return { ...notification, grants };
}

function isNotification(value: unknown): value is Notification {
  return hasNotificationFields(value);
}
