// SPDX-License-Identifier: MIT
import { settingsAction } from "../attributes";
import { bytes, dateTime, yesNo } from "../format";
import { action, Actions } from "../forms";
import { byId, displayName, isReadOnly, isSnapshot, mappingsOf, nameOf, usageOf, volumeState } from "../model";
import type { Cluster, PageProps } from "../model";
import type * as pb from "../proto";
import { VOLUME } from "../resources";
import { badge, controls, factsOf, figure, ioColumns, link, numeric, Table, type Column } from "../table";
import { Alert, Back, Card, Facts, Link, Links, Message, remaining } from "../widgets";
import { confirm, rename } from "./common-prompts";
import { editLabels, labelText } from "./labels";
import { map, MappingItem } from "./mappings";
import { sealingFacts } from "./sealing";
import { protect, removeGroup } from "./snapshot-prompts";
import { SnapshotsOf } from "./snapshots";
import { publish, Published, useTargets } from "./targets";
import * as prompts from "./volume-prompts";

const migrationOf = (cluster: Cluster, volume: pb.Volume) =>
  cluster.status.migrations.find((each) => each.vtree === volume.vtree);

function typeOf(volume: pb.Volume) {
  if (volume.type === "VOLUME_BASE") return volume.thin ? "Thin" : "Thick";
  return isSnapshot(volume) ? "Snapshot" : "Clone";
}

const facts = (cluster: Cluster): Column<pb.Volume>[] => [
  numeric("Size", (volume) => volume.size, bytes),
  figure("Allocated", (volume) => usageOf(cluster, volume)?.allocated, bytes),
  link("Pool", cluster, "pools", (volume) => volume.pool),
  { title: "Type", value: typeOf },
  ...ioColumns(cluster),
];

function Migration({ volume, status }: { volume: pb.Volume; status: pb.MigrationStatus }) {
  const steer = (verb: "Pause" | "Resume" | "Cancel") =>
    status.state !== "cancelling" &&
    action(`${verb} migration`, "frontend", () => prompts.steerMigration(volume, verb));
  const actions = [steer(status.state === "paused" ? "Resume" : "Pause"), steer("Cancel")];
  return (
    <Card title="Migration" badge={status.state} aside={<Actions list={actions} />}>
      <p>
        From <Link to="pools" id={status.source} /> to <Link to="pools" id={status.target} />: {status.percent}%,{" "}
        {remaining(status)}. <Message text={status.waiting} />
      </p>
      <progress value={status.percent} max={100} aria-label="Progress" />
    </Card>
  );
}

function Details({ cluster, volume }: { cluster: Cluster; volume: pb.Volume }) {
  const mappings = mappingsOf(cluster, volume);
  const state = volumeState(cluster, volume);
  const migration = migrationOf(cluster, volume);
  const targets = useTargets(cluster);
  const { nodes, publications } = targets;
  const unit = publications.find((each) => each.volume === volume.id);
  const group = volume.group ? cluster.map.volumes.filter((each) => each.group === volume.group) : [];
  const replication = cluster.status.replication?.groups.find(({ members }) =>
    members.some((member) => member.volume === volume.id),
  );
  const policy = volume.policy || volume.source_policy;
  const sealing = cluster.volumeUse.get(volume.id)?.sealing;
  const seal = () =>
    confirm(`Seal ${volume.name} now?`, "Seal", "Its data is sealed in the background, whatever its age.", {
      volume_set: { volume: volume.id, seal_now: true },
    });
  const actions = [
    action("Rename", "frontend", () => rename(VOLUME, volume)),
    action("Resize", "frontend", () => prompts.resize(volume)),
    action("Labels", "frontend", () => editLabels(volume)),
    settingsAction(VOLUME, "frontend", volume),
    isSnapshot(volume) && action("Protect", "frontend", () => protect(cluster, volume)),
    !migration && cluster.map.pools.length > 1 && action("Migrate", "frontend", () => prompts.migrate(cluster, volume)),
    sealing?.state === "on" && action("Seal now", "frontend", seal),
    action("Delete", "frontend", () => prompts.remove(cluster, volume), {
      blocked: unit ? "Unpublish it first" : mappings.length ? "Unmap it first" : undefined,
    }),
    group.length > 1 && action("Delete group", "frontend", () => removeGroup(cluster, volume, group)),
  ];
  const access = [
    nodes.length > 0 && !mappings.length && action("Publish", "frontend", () => publish(cluster, volume)),
    action("Map to client", "frontend", () => map(cluster, volume), { primary: true }),
  ];
  return (
    <>
      <Back to="volumes" />
      <Card title={volume.name} badge={state} aside={<Actions list={actions} />}>
        <Alert message={state === "blocked" ? "I/O to parts of this volume waits for a replica." : ""} />
        <Facts
          of={{
            ...factsOf(facts(cluster), volume),
            ...sealingFacts(sealing),
            Created: dateTime(volume.created_unix_s * 1000),
            Source: volume.parent > 0 && <Link to="volumes" id={volume.parent} />,
            "Read-only": volume.type !== "VOLUME_BASE" && yesNo(isReadOnly(volume)),
            Locked: volume.policy > 0 && yesNo(volume.locked),
            "Secure until": volume.secure_until_unix_s > 0 && dateTime(volume.secure_until_unix_s * 1000),
            Replication: replication && (
              <Link to="replication" id={replication.id} name={displayName(replication.name)} />
            ),
            "Replication role": replication && (replication.role === "REPLICATION_SOURCE" ? "Source" : "Target"),
            "Snapshot policy": policy > 0 && nameOf(cluster, policy),
            Labels: volume.labels.length > 0 && labelText(volume),
          }}
        />
      </Card>
      {migration && <Migration volume={volume} status={migration} />}
      {unit ? (
        <Card title="Publication">
          <Published cluster={cluster} unit={unit} targets={targets} />
        </Card>
      ) : (
        <Card title="Mappings" aside={<Actions list={access} />}>
          {!mappings.length && <p class="muted">Not mapped to any client.</p>}
          {mappings.map((mapping) => (
            <MappingItem
              key={mapping.id}
              cluster={cluster}
              mapping={mapping}
              title={<Link to="clients" id={mapping.sdc} />}
            />
          ))}
        </Card>
      )}
      <SnapshotsOf cluster={cluster} volume={volume} />
    </>
  );
}

function Deleted({ cluster }: { cluster: Cluster }) {
  const columns: Column<pb.Volume>[] = [
    { title: "Name", value: (volume) => volume.name, class: "wrap" },
    { title: "Type", value: typeOf },
    link("Pool", cluster, "pools", (volume) => volume.pool),
    numeric("Size", (volume) => volume.size, bytes),
    numeric("Kept until", (volume) => volume.purge_unix_s * 1000, dateTime),
    controls(
      (volume) => volume.name,
      (volume) => [
        action("Restore", "frontend", () => prompts.undelete(volume)),
        action("Purge", "frontend", () => prompts.purge(volume)),
      ],
    ),
  ];
  const rows = cluster.map.deleted_volumes;
  return <Table title="Deleted volumes" noun="deleted volumes" rows={rows} columns={columns} rowKey={({ id }) => id} />;
}

export function Volumes({ cluster, id }: PageProps) {
  const selected = byId(cluster.map.volumes, id);
  const clients = (volume: pb.Volume) => mappingsOf(cluster, volume).map((mapping) => mapping.sdc);
  const columns: Column<pb.Volume>[] = [
    { ...link<pb.Volume>("Name", cluster, "volumes", (volume) => volume.id), class: "wrap" },
    badge("State", (volume) => volumeState(cluster, volume)),
    {
      title: "Mapped to",
      value: (volume) =>
        clients(volume)
          .map((sdc) => nameOf(cluster, sdc))
          .join(),
      render: (volume) => <Links to="clients" ids={clients(volume)} most={2} />,
    },
    ...facts(cluster),
  ];
  if (cluster.map.volumes.some(({ labels }) => labels.length))
    columns.push({ title: "Labels", value: labelText, class: "wrap" });
  // The list stays mounted, so that its search survives a visit to a volume.
  return (
    <>
      {selected && <Details cluster={cluster} volume={selected} />}
      <div class="stack" hidden={!!selected}>
        <Table
          noun="volumes"
          rows={selected ? [] : cluster.map.volumes.filter((volume) => !isSnapshot(volume))}
          columns={columns}
          rowKey={(volume) => volume.id}
          actions={[action("Create volume", "frontend", () => prompts.create(cluster), { primary: true })]}
        />
        {!selected && cluster.map.deleted_volumes.length > 0 && <Deleted cluster={cluster} />}
      </div>
    </>
  );
}
