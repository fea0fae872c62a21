// SPDX-License-Identifier: MIT
import { usePoll } from "../api";
import { bytes, count } from "../format";
import { useDialog, type Ask } from "../forms";
import { nameOf, type Mapping, type Overview, type PageProps, type Volume } from "../model";
import { IO_COLUMNS, numeric, Table, type Column } from "../table";
import { Alert, Card } from "../widgets";
import * as prompts from "./volume-prompts";

const facts = (cluster: Overview): Column<Volume>[] => [
  { title: "Pool", value: (volume) => nameOf(cluster.pools, volume.pool) },
  { title: "Type", value: (volume) => (volume.thin ? "Thin" : "Thick") },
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

function Details({ volume, cluster, ask }: { volume: Volume; cluster: Overview; ask: Ask }) {
  const readOnly = !cluster.administrator;
  const actions = (
    <span class="actions" hidden={readOnly}>
      <button onClick={() => ask(prompts.rename(volume))}>Rename</button>
      <button onClick={() => ask(prompts.resize(volume))}>Resize</button>
      <button
        disabled={!!volume.mappings}
        title={volume.mappings ? "Unmap it first" : ""}
        onClick={() => ask(prompts.remove(volume))}
      >
        Delete
      </button>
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
    </>
  );
}

export function Volumes({ cluster, id }: PageProps) {
  const { data, error } = usePoll<Volume[]>("/ashlar/volumes", cluster.volumes > 1000 ? 10_000 : 2000);
  const [dialog, ask] = useDialog();
  const selected = data?.find((volume) => volume.id === id);
  const columns: Column<Volume>[] = [
    {
      title: "Name",
      value: (volume) => volume.name,
      render: (volume) => <a href={`#volumes/${volume.id}`}>{volume.name}</a>,
    },
    { title: "Mapped to", value: (volume) => volume.mappings?.map((mapping) => mapping.sdcName).join(", ") ?? "–" },
    ...facts(cluster),
  ];
  const create = cluster.administrator && (
    <button class="primary" onClick={() => ask(prompts.create(cluster))}>
      Create volume
    </button>
  );
  return (
    <>
      <Alert message={error?.message} />
      {selected && <Details volume={selected} cluster={cluster} ask={ask} />}
      <div hidden={!!selected}>
        <Table noun="volumes" rows={data} columns={columns} rowKey={(volume) => volume.id} action={create} />
      </div>
      {dialog}
    </>
  );
}
