// SPDX-License-Identifier: MIT
import { bytes, dateTime, exactDuration, plural } from "../format";
import { action, Actions } from "../forms";
import { byId, isSnapshot, mappingsOf, nameOf, seesTenants, type Cluster, type PageProps } from "../model";
import { SNAPSHOT_POLICY } from "../resources";
import { controls, figure, link, numeric, Table, tenantColumn, type Column } from "../table";
import type * as v1 from "../v1";
import { Alert, Badge, Card, Item, Link, Links } from "../widgets";
import { backupActions, BackupsOfPolicy } from "./backups";
import { bulkOfVolumes } from "./bulk";
import { rename } from "./common-prompts";
import * as prompts from "./snapshot-prompts";

function protection(volume: v1.Volume) {
  if (volume.secure_until_unix_s) return `Secure until ${dateTime(volume.secure_until_unix_s * 1000)}`;
  return (volume.read_only ? "Read-only" : "Writable") + (volume.locked ? ", locked" : "");
}

/** The volume that had this data. Once that is deleted or replaced, the parent is an ancestor that never had it. */
const originOf = (volume: v1.Volume) => volume.contents_of_id ?? volume.original_parent_id ?? volume.parent_id;

/** Null if that was deleted. */
export const sourceOf = (cluster: Cluster, volume: v1.Volume) =>
  cluster.names.has(originOf(volume) ?? "") ? originOf(volume) : null;

/** A revert overwrites only a volume or clone, and only with a snapshot of its own. */
export function revertAction(cluster: Cluster, snapshot: v1.Volume, label?: string) {
  const volume = byId(cluster.volumes, originOf(snapshot));
  if (!volume || isSnapshot(volume) || !isSnapshot(snapshot)) return undefined;
  const related = snapshot.vtree_id === volume.vtree_id && snapshot.lineage_id === volume.lineage_id;
  if (!related && !snapshot.contents_of_id) return undefined;
  const release = volume.publication_protocol ? "Suspend" : "Unmap";
  const blocked = mappingsOf(cluster, volume).length ? `${release} ${volume.name} first` : undefined;
  const revert = () => prompts.revert(cluster, volume, snapshot);
  return action(label ?? `Revert ${volume.name} to this`, "frontend", revert, { blocked });
}

/** The snapshots and clones of one volume, on its page. */
export function SnapshotsOf({ cluster, volume }: { cluster: Cluster; volume: v1.Volume }) {
  const policies = cluster.snapshot_policies;
  const policy = byId(policies, volume.snapshot_policy_id);
  const children = cluster.volumes
    .filter((each) => (sourceOf(cluster, each) ?? each.parent_id) === volume.id)
    .reverse();
  const actions = [
    policy && action("Leave policy", "frontend", () => prompts.leavePolicy(volume, policy)),
    !volume.snapshot_policy_id &&
      policies.length > 0 &&
      action("Add to policy", "frontend", () => prompts.joinPolicy(cluster, volume)),
    action("Clone", "frontend", () => prompts.clone(volume)),
    action("Take snapshot", "frontend", () => prompts.snapshot(cluster, volume), { primary: true }),
  ];
  return (
    <Card title="Snapshots and clones" aside={<Actions list={actions} />}>
      {policy && <p class="muted">Scheduled by policy {policy.name}.</p>}
      {!policy && volume.snapshot_policy_id && <p class="muted">Scheduled by a policy of the operator.</p>}
      {!children.length && <p class="muted">No snapshots or clones.</p>}
      {children.map((child) => {
        const list = [
          isSnapshot(child) && action("Protect", "frontend", () => prompts.protect(cluster, child)),
          revertAction(cluster, child, "Revert to this"),
        ];
        return (
          <Item
            key={child.id}
            title={<Link to="volumes" id={child.id} />}
            aside={<Actions of={child.name} list={list} />}
          >
            <span class="muted">
              {isSnapshot(child) ? "Snapshot" : "Clone"}, {dateTime(child.created_unix_s * 1000)}. {protection(child)}.
              {originOf(child) !== volume.id && " Its source was deleted."}
              {child.incomplete && " Incomplete."}
            </span>
          </Item>
        );
      })}
    </Card>
  );
}

function Policy({ cluster, policy }: { cluster: Cluster; policy: v1.SnapshotPolicy }) {
  const { volumes } = cluster;
  const at = policy.schedule ? ` at ${prompts.timeOfDay(policy.schedule)} ${policy.schedule.zone}` : "";
  const actions = [
    action("Edit", "frontend", () => prompts.editPolicy(cluster, policy)),
    action("Rename", "frontend", () => rename(SNAPSHOT_POLICY, policy)),
    ...backupActions(cluster, policy),
    action(policy.paused ? "Resume" : "Pause", "frontend", () => prompts.pausePolicy(policy)),
    action("Remove", "frontend", () => prompts.removePolicy(policy)),
  ];
  return (
    <Item
      title={[policy.name, " ", <Badge key="state" state={policy.paused ? "paused" : "active"} />]}
      aside={<Actions of={policy.name} list={actions} />}
    >
      <p class="muted">
        {seesTenants(cluster) && policy.tenant_id && `Of tenant ${nameOf(cluster, policy.tenant_id)}. `}
        Every {exactDuration(policy.every_seconds)}
        {at}, keeping {policy.keep.join(" + ")};{" "}
        {policy.secure ? "secure" : policy.read_only ? "read-only" : "writable"}.{" "}
        {plural(volumes.filter((each) => each.created_by_policy_id === policy.id).length, "snapshot")}. Volumes:{" "}
        <Links to="volumes" ids={policy.volume_ids} />
      </p>
      <BackupsOfPolicy cluster={cluster} policy={policy} />
      <Alert message={policy.last_error && `The last snapshot failed: ${policy.last_error}`} />
    </Item>
  );
}

export function Snapshots({ cluster }: PageProps) {
  const policies = cluster.snapshot_policies;
  const columns: Column<v1.Volume>[] = [
    {
      title: "Created",
      value: (row) => Number(row.id),
      render: (row) => dateTime(row.created_unix_s * 1000),
      class: "muted",
    },
    { ...link<v1.Volume>("Name", cluster, "volumes", (row) => row.id), class: "wrap" },
    { ...link<v1.Volume>("Source", cluster, "volumes", (row) => sourceOf(cluster, row)), class: "wrap" },
    ...tenantColumn(cluster),
    { title: "Protection", value: protection, class: "wrap" },
    numeric("Size", (row) => row.size_bytes, bytes),
    figure("Exclusive", (row) => row.exclusive_bytes, bytes),
    controls(
      (row) => row.name,
      (row) => [action("Protect", "frontend", () => prompts.protect(cluster, row))],
    ),
  ];
  return (
    <>
      <Card
        title="Snapshot policies"
        aside={<Actions list={[action("Create policy", "frontend", prompts.createPolicy)]} />}
      >
        {!policies.length && <p class="muted">No policies. Create one, then add volumes from their pages.</p>}
        {policies.map((policy) => (
          <Policy key={policy.id} cluster={cluster} policy={policy} />
        ))}
      </Card>
      <Table
        noun="snapshots"
        bulk={bulkOfVolumes(cluster)}
        rows={cluster.volumes.filter(isSnapshot)}
        columns={columns}
        rowKey={(row) => row.id}
        actions={[action("Take snapshots", "frontend", () => prompts.snapshotGroup(cluster), { primary: true })]}
        descending
      />
    </>
  );
}
