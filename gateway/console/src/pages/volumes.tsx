// SPDX-License-Identifier: MIT
import { useMemo } from "preact/hooks";
import { bytes, capitalize, count } from "../format";
import { useDialog, type Ask } from "../forms";
import { may, nameOf, type Mapping, type Overview, type PageProps, type Volume } from "../model";
import { IO_COLUMNS, numeric, Table, type Column } from "../table";
import { Alert, Card } from "../widgets";
import { removeGroup } from "./snapshot-prompts";
import { link, SnapshotsOf, useVolumes } from "./snapshots";
import * as prompts from "./volume-prompts";

const facts = (cluster: Overview): Column<Volume>[] => [
  { title: "Pool", value: (volume) => nameOf(cluster.pools, volume.pool) },
  { title: "Type", value: (volume) => capitalize(volume.type) },
  numeric("Size", (volume) => volume.size, bytes),
  numeric("Allocated", (volume) => volume.allocated, bytes),
  ...IO_COLUMNS,
];

const describe = (mapping: Mapping) =>
  [
    mapping.accessMode === "ReadOnly" ? "Read-only" : "Read-write",
    `${mapping.limitIops ? count(mapping.limitIops) : "unlimited"} IOPS`,
    mapping.limitBwInMbps ? `${count(mapping.limitBwInMbps)} MiB/s` : "unlimited bandwidth",
  ].join(", ");

function Details({ volume, all, cluster, ask }: { volume: Volume; all: Volume[]; cluster: Overview; ask: Ask }) {
  const readOnly = !may(cluster, "frontend");
  const source = all.find((each) => each.id === volume.parent);
  const related = !!source || all.some((each) => each.parent === volume.id);
  const group = volume.group ? all.filter((each) => each.group === volume.group) : [];
  const actions = (
    <span class="actions" hidden={readOnly}>
      <button onClick={() => ask(prompts.rename(volume))}>Rename</button>
      <button onClick={() => ask(prompts.resize(volume))}>Resize</button>
      <button
        disabled={!!volume.mappings}
        title={volume.mappings ? "Unmap it first" : ""}
        onClick={() => ask(prompts.remove(volume, related))}
      >
        Delete
      </button>
      {group.length > 1 && <button onClick={() => ask(removeGroup(group))}>Delete group</button>}
    </span>
  );
  const mapButton = (
    <button class="primary" hidden={readOnly} onClick={() => ask(prompts.map(volume, cluster))}>
      Map to client
    </button>
  );
  return (
    <>
      <a href="#volumes">← All volumes</a>
      <Card title={volume.name} aside={actions}>
        <dl>
          {facts(cluster).map((fact) => (
            <div key={fact.title}>
              <dt class="muted">{fact.title}</dt>
              <dd>{(fact.render ?? fact.value)(volume)}</dd>
            </div>
          ))}
          {source && (
            <div>
              <dt class="muted">Source</dt>
              <dd>{link(source)}</dd>
            </div>
          )}
        </dl>
      </Card>
      <Card title="Mappings" aside={mapButton}>
        {!volume.mappings && <p class="muted">Not mapped to any client.</p>}
        {volume.mappings?.map((mapping) => (
          <div class="item row" key={mapping.sdcId}>
            <div>
              <strong>{mapping.sdcName}</strong>
              <p class="muted">{describe(mapping)}</p>
            </div>
            <span class="actions" hidden={readOnly}>
              <button onClick={() => ask(prompts.limit(volume, mapping))}>Limits</button>
              <button onClick={() => ask(prompts.unmap(volume, mapping))}>Unmap</button>
            </span>
          </div>
        ))}
      </Card>
      <SnapshotsOf volume={volume} all={all} readOnly={readOnly} ask={ask} />
    </>
  );
}

export function Volumes({ cluster, id }: PageProps) {
  const { data, error } = useVolumes(cluster);
  const rows = useMemo(() => data?.filter((volume) => volume.type !== "snapshot" || volume.mappings), [data]);
  const [dialog, ask] = useDialog();
  const selected = data?.find((volume) => volume.id === id);
  const columns: Column<Volume>[] = [
    { title: "Name", value: (volume) => volume.name, render: link },
    { title: "Mapped to", value: (volume) => volume.mappings?.map((mapping) => mapping.sdcName).join(", ") ?? "–" },
    ...facts(cluster),
  ];
  const create = may(cluster, "frontend") && (
    <button class="primary" onClick={() => ask(prompts.create(cluster))}>
      Create volume
    </button>
  );
  return (
    <>
      <Alert message={error?.message} />
      {selected && <Details volume={selected} all={data ?? []} cluster={cluster} ask={ask} />}
      <div hidden={!!selected}>
        <Table noun="volumes" rows={rows} columns={columns} rowKey={(volume) => volume.id} action={create} />
      </div>
      {dialog}
    </>
  );
}
