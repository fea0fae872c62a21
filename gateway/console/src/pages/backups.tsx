// SPDX-License-Identifier: MIT
import { act, creation, editor, settings } from "../attributes";
import * as field from "../fields";
import { bytes, dateTime, plural } from "../format";
import { action, Actions } from "../forms";
import { byId, hasFeature, isTenant, type Cluster } from "../model";
import { BACKUP_TARGET, SNAPSHOT_POLICY } from "../resources";
import type * as v1 from "../v1";
import { Alert, Badge, Card, Item } from "../widgets";
import { confirm, remove } from "./common-prompts";

export function lastBackup({ backup_state: state, last_backup_unix_s: time }: v1.Volume) {
  if (!state) return null;
  const flaw = state === "overdue" ? "; overdue" : `; the newest ${state === "failed" ? "has" : "is"} ${state}`;
  return (time ? dateTime(time * 1000) : "None") + (state === "ok" || state === "pending" ? "" : flaw);
}

function editBackups(cluster: Cluster, policy: v1.SnapshotPolicy) {
  const targets = field.named([{ id: "", name: "None" }, ...cluster.backup_targets]);
  const current = policy.backup_target_id ?? "";
  return editor(SNAPSHOT_POLICY, policy.id, SNAPSHOT_POLICY.dialogs.backups, {
    title: `Backups of ${policy.name}`,
    styles: { backup_target_id: { field: field.choice("Backup target", targets, { current }) } },
  });
}

const backUp = ({ id, name }: v1.SnapshotPolicy) =>
  confirm(`Back up ${name} now?`, "Back up", "This counts towards the retention of its snapshots and backups.", () =>
    act(SNAPSHOT_POLICY, id, "back-up"),
  );

const cancel = ({ id, name }: v1.SnapshotPolicy) =>
  confirm(`Cancel the backup of ${name}?`, "Cancel backup", "It counts as failed. The next round starts another.", () =>
    act(SNAPSHOT_POLICY, id, "cancel-backup"),
  );

export const backupActions = (cluster: Cluster, policy: v1.SnapshotPolicy) => [
  cluster.backup_targets.length > 0 && action("Backups", "frontend", () => editBackups(cluster, policy)),
  byId(cluster.backup_targets, policy.backup_target_id) && action("Back up now", "frontend", () => backUp(policy)),
  hasFeature(cluster, "backup-logbook") &&
    Boolean(byId(cluster.backup_targets, policy.backup_target_id)?.progress) &&
    action("Cancel backup", "frontend", () => cancel(policy)),
];

export function BackupsOfPolicy({ cluster, policy }: { cluster: Cluster; policy: v1.SnapshotPolicy }) {
  const target = byId(cluster.backup_targets, policy.backup_target_id);
  const keep = policy.backup_keep.length ? policy.backup_keep : policy.keep;
  return target ? <p class="muted">{`Backed up to ${target.name}, keeping ${keep.join(" + ")}.`}</p> : null;
}

const verify = ({ id, name }: v1.BackupTarget) =>
  confirm(`Verify ${name}?`, "Verify", "Every backup is read. New backups to this target wait meanwhile.", () =>
    act(BACKUP_TARGET, id, "verify"),
  );

const prune = ({ id, name, reclaimable_bytes: reclaimable }: v1.BackupTarget) =>
  confirm(`Prune ${name}?`, "Prune", `This frees about ${bytes(reclaimable)} of expired and deleted backups.`, () =>
    act(BACKUP_TARGET, id, "prune"),
  );

function Target({ cluster, target }: { cluster: Cluster; target: v1.BackupTarget }) {
  const { progress, damaged_backups: damaged, missing_backups: missing } = target;
  const position = progress?.size_bytes ? `, ${bytes(progress.done_bytes)} of ${bytes(progress.size_bytes)}` : "";
  const running = byId(cluster.snapshot_policies, progress?.policy_id);
  const actions = [
    running && hasFeature(cluster, "backup-logbook") && action("Cancel backup", "frontend", () => cancel(running)),
    action("Verify", "frontend", () => verify(target)),
    target.reclaimable_bytes > 0 && action("Prune", "administer", () => prune(target)),
    action("Edit", "administer", () => settings(BACKUP_TARGET, target.id, { title: `Edit ${target.name}` })),
    action("Remove", "administer", () => remove(BACKUP_TARGET, target)),
  ];
  return (
    <Item
      title={[target.name, " ", <Badge key="state" state={target.state} />]}
      aside={<Actions of={target.name} list={actions} />}
    >
      <p class="muted">
        {target.repository}: {plural(target.backup_count, "backup")}.
        {target.used_bytes > 0 && ` ${bytes(target.used_bytes)} used.`}
        {target.reclaimable_bytes > 0 && ` A pruning would free ${bytes(target.reclaimable_bytes)}.`}
        {target.checked_unix_s && ` Checked ${dateTime(target.checked_unix_s * 1000)}.`}
        {progress && ` Running: ${progress.work}${running ? ` of ${running.name}` : ""}${position}.`}
      </p>
      <Alert message={target.error} />
      <Alert message={damaged.length ? `Damaged: ${damaged.join(", ")}` : null} />
      <Alert message={missing.length ? `Missing: ${missing.join(", ")}` : null} />
    </Item>
  );
}

const addTarget = () =>
  creation(BACKUP_TARGET, {
    title: "Add backup target",
    text: `A file in /etc/ashlar/backup on each server of ashlar-sdr must have the repository and its password.
      Keep a copy of the password outside the cluster.`,
  });

export function BackupTargets({ cluster }: { cluster: Cluster }) {
  const targets = cluster.backup_targets;
  if (!hasFeature(cluster, "backups") || isTenant(cluster)) return null;
  return (
    <Card title="Backup targets" aside={<Actions list={[action("Add backup target", "administer", addTarget)]} />}>
      {!targets.length && <p class="muted">No backup targets. Add one, then choose it in a snapshot policy.</p>}
      {targets.map((target) => (
        <Target key={target.id} cluster={cluster} target={target} />
      ))}
    </Card>
  );
}
