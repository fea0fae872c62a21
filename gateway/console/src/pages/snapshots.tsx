// SPDX-License-Identifier: MIT
import { useMemo } from "preact/hooks";
import { usePoll } from "../api";
import { bytes, capitalize, count, dateTime, duration } from "../format";
import { useDialog, type Ask } from "../forms";
import { may, type Overview, type PageProps, type SnapshotPolicy, type Volume } from "../model";
import { numeric, Table, type Column } from "../table";
import { Alert, Badge, Card } from "../widgets";
import * as prompts from "./snapshot-prompts";

export const useVolumes = (cluster: Overview) =>
  usePoll<Volume[]>("/ashlar/volumes", cluster.volumes > 1000 ? 10_000 : 2000);
const usePolicies = () => usePoll<SnapshotPolicy[]>("/api/types/SnapshotPolicy/instances", 5000).data;
export const link = (volume?: Volume) => (volume ? <a href={`#volumes/${volume.id}`}>{volume.name}</a> : "–");

/** The snapshots and clones of one volume, on its page. */
export function SnapshotsOf(props: { volume: Volume; all: Volume[]; readOnly: boolean; ask: Ask }) {
  const { volume, all, readOnly, ask } = props;
  const policies = usePolicies() ?? [];
  const policy = policies.find((each) => each.id === volume.sourcePolicy);
  const children = all.filter((each) => each.parent === volume.id).reverse();
  const actions = (
    <span class="actions" hidden={readOnly}>
      {policy && <button onClick={() => ask(prompts.leavePolicy(volume, policy))}>Leave policy</button>}
      {!policy && policies.length > 0 && (
        <button onClick={() => ask(prompts.joinPolicy(volume, policies))}>Add to policy</button>
      )}
      <button onClick={() => ask(prompts.clone(volume))}>Clone</button>
      <button class="primary" onClick={() => ask(prompts.snapshot(volume))}>
        Take snapshot
      </button>
    </span>
  );
  return (
    <Card title="Snapshots and clones" aside={actions}>
      {policy && <p class="muted">Scheduled by policy {policy.name}.</p>}
      {!children.length && <p class="muted">No snapshots or clones.</p>}
      {children.map((child) => (
        <div class="item row" key={child.id}>
          <div>
            <strong>{link(child)}</strong>
            <p class="muted">
              {capitalize(child.type)}, {dateTime(child.created * 1000)}
            </p>
          </div>
          <button
            hidden={readOnly}
            disabled={!!volume.mappings}
            title={volume.mappings ? `Unmap ${volume.name} first` : ""}
            aria-label={`Revert to ${child.name}`}
            onClick={() => ask(prompts.revert(volume, child))}
          >
            Revert to this
          </button>
        </div>
      ))}
    </Card>
  );
}

function PolicyRow({ policy, readOnly, ask }: { policy: SnapshotPolicy; readOnly: boolean; ask: Ask }) {
  const toggle = policy.snapshotPolicyState === "Paused" ? "Resume" : "Pause";
  const failure = policy.lastAutoSnapshotCreationFailureReason;
  const summary = [
    `Every ${duration(policy.cadenceInSec)}, keeping ${policy.numOfRetainedSnapshotsPerLevel.join(" + ")}.`,
    `Volumes: ${count(policy.numOfSourceVolumes)}. Snapshots: ${count(policy.numOfAutoSnapshots)}.`,
  ];
  return (
    <div class="item row">
      <div>
        <strong>{policy.name}</strong> <Badge state={policy.snapshotPolicyState.toLowerCase()} />
        <p class="muted">{summary.join(" ")}</p>
        {failure !== "NR" && <Alert message={`The last snapshot failed: ${failure}`} />}
      </div>
      <span class="actions" hidden={readOnly}>
        <button onClick={() => ask(prompts.editPolicy(policy))}>Edit</button>
        <button onClick={() => ask(prompts.policyAction(policy, toggle))}>{toggle}</button>
        <button onClick={() => ask(prompts.policyAction(policy, "Remove"))}>Remove</button>
      </span>
    </div>
  );
}

export function Snapshots({ cluster }: PageProps) {
  const { data, error } = useVolumes(cluster);
  const policies = usePolicies();
  const [dialog, ask] = useDialog();
  const readOnly = !may(cluster, "frontend");
  const byId = useMemo(() => new Map(data?.map((volume) => [volume.id, volume])), [data]);
  const rows = useMemo(() => data?.filter((volume) => volume.type === "snapshot"), [data]);
  const source = (volume: Volume) => byId.get(volume.parent ?? "");
  const columns: Column<Volume>[] = [
    { title: "Created", value: (row) => row.created, render: (row) => dateTime(row.created * 1000), class: "muted" },
    { title: "Name", value: (row) => row.name, render: link },
    { title: "Source", value: (row) => source(row)?.name ?? "", render: (row) => link(source(row)) },
    { title: "Access", value: (row) => (row.readOnly ? "Read-only" : "Writable") },
    numeric("Group", (row) => parseInt(row.group ?? "0", 16), String),
    numeric("Size", (row) => row.size, bytes),
  ];
  const createPolicy = (
    <button hidden={readOnly} onClick={() => ask(prompts.createPolicy())}>
      Create policy
    </button>
  );
  const take = (
    <button class="primary" hidden={readOnly} disabled={!data} onClick={() => ask(prompts.snapshotGroup(data ?? []))}>
      Take snapshots
    </button>
  );
  return (
    <>
      <Alert message={error?.message} />
      <Card title="Snapshot policies" aside={createPolicy}>
        {policies?.length === 0 && <p class="muted">No policies. Create one, then add volumes from their pages.</p>}
        {policies?.map((policy) => (
          <PolicyRow key={policy.id} policy={policy} readOnly={readOnly} ask={ask} />
        ))}
      </Card>
      <Table noun="snapshots" rows={rows} columns={columns} rowKey={(row) => row.id} action={take} descending />
      {dialog}
    </>
  );
}
