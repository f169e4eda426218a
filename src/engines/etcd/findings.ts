import type { Engine, Finding } from '../engine.ts';
import { trialFindings } from '../trial.ts';
import type { EtcdConnection, Method } from './connection.ts';
import { codeOf, STATUS } from './failures.ts';
import { decodeMembers, decodeStatus, encodeNothing } from './messages.ts';

const statusMethod: Method<null, ReturnType<typeof decodeStatus>> = {
  path: '/etcdserverpb.Maintenance/Status',
  encode: encodeNothing,
  decode: decodeStatus,
};
const membersMethod: Method<null, number> = {
  path: '/etcdserverpb.Cluster/MemberList',
  encode: encodeNothing,
  decode: decodeMembers,
};

const TRIAL_TTL_MS = 30_000;

/** A bug of etcd that can give a lock two holders. */
interface Bug {
  readonly cause: string;
  /** For each affected minor version, the first patch release with the fix. */
  readonly fixedIn: Readonly<Record<string, number>>;
}

/** A former leader revokes leases that the new one has renewed: https://github.com/etcd-io/etcd/issues/15247 */
const CLUSTER_BUG: Bug = {
  cause: "the disk of the cluster's leader stalls",
  fixedIn: { '3.4': 31, '3.5': 13 },
};
/** The member confirms a write before it is on disk: https://github.com/etcd-io/etcd/issues/14370 */
const SINGLE_MEMBER_BUG: Bug = {
  cause: 'the only member crashes just after a grant',
  fixedIn: { '3.4': 21, '3.5': 5 },
};

/** Checks whether the state of the etcd cluster is safe for locks, and tests this client's permissions. */
export async function etcdFindings(
  connection: Pick<EtcdConnection, 'call'>,
  engine: Engine,
): Promise<readonly Finding[]> {
  const [status, members] = await Promise.all([
    connection.call(statusMethod, null, true).catch(unlessDenied),
    connection.call(membersMethod, null, true).catch(unlessDenied),
  ]);
  return [
    ...(status === undefined
      ? [{ setting: 'version and alarms hidden from this user', warning: null }]
      : statusFindings(status, members)),
    ...(members === undefined ? [] : [{ setting: `members ${members}`, warning: membersWarning(members) }]),
    ...(status?.hasLeader === false ? [] : await trialFindings(engine, TRIAL_TTL_MS)),
  ];
}

/** Ignores "permission denied". Some etcd versions only show their status to administrators, and locks work without it. */
function unlessDenied(error: unknown): undefined {
  if (codeOf(error) !== STATUS.PERMISSION_DENIED) throw error;
}

function statusFindings(status: ReturnType<typeof decodeStatus>, members: number | undefined): Finding[] {
  const findings: Finding[] = [
    {
      setting: `version ${status.version}`,
      warning: versionWarning(status.version, members),
    },
  ];
  if (!status.hasLeader)
    findings.push({
      setting: 'leader none',
      warning: 'most members cannot be reached, so no lock can be granted',
    });
  for (const alarm of status.alarms)
    findings.push({
      setting: `alarm ${alarm}`,
      warning: 'no lock can be granted until you have solved this',
    });
  return findings;
}

function membersWarning(members: number): string | null {
  if (members === 1) return 'if this member fails, no lock can be granted';
  return members % 2 === 0 ? 'a cluster with one member fewer would tolerate just as many failures' : null;
}

/** @param members `undefined` if this user may not list them */
export function versionWarning(version: string, members: number | undefined): string | null {
  const [major = 0, minor = 0, patch = 0] = version.split('.').map((part) => Number.parseInt(part, 10));
  if (major < 3 || (major === 3 && minor < 4)) return 'older than 3.4, the oldest version that Pawl supports';
  const { cause, fixedIn } = members === 1 ? SINGLE_MEMBER_BUG : CLUSTER_BUG;
  const fixedPatch = fixedIn[`${major}.${minor}`];
  if (fixedPatch === undefined || patch >= fixedPatch) return null;
  return `if ${cause}, a lock can have two holders. Upgrade to ${major}.${minor}.${fixedPatch} or a later patch release`;
}
