// SPDX-License-Identifier: MIT
import type { ComponentChildren } from "preact";
import { creation, editor, settingsAction } from "../attributes";
import * as field from "../fields";
import { count, rate } from "../format";
import { action, Actions } from "../forms";
import { isReadOnly, mappingsOf, nameOf, type Cluster } from "../model";
import type * as pb from "../proto";
import { MAPPING } from "../resources";
import { Item } from "../widgets";
import { confirm } from "./common-prompts";

const UNLIMITED: pb.Limits = { iops: 0, bytes_per_s: 0, iops_per_gib: 0, bytes_per_s_per_gib: 0 };
const ACCESS: field.Option<boolean>[] = [
  [false, "Read-write"],
  [true, "Read-only"],
];

export function map(cluster: Cluster, volume: pb.Volume) {
  const others = mappingsOf(cluster, volume);
  const shared = others.length > 0;
  return creation(MAPPING, {
    title: `Map ${volume.name}`,
    verb: "Map",
    danger: shared,
    text: shared && (
      <p class="notice warn">
        This volume is already mapped. Clients that share it without coordination will corrupt its data.
      </p>
    ),
    fixed: { volume_id: String(volume.id), shared },
    styles: {
      sdc_id: {
        field: field.pick(
          "Client",
          field.named(cluster.map.sdcs.filter(({ id }) => !others.some(({ sdc }) => sdc === id))),
        ),
      },
      read_only: { field: field.choice("Access", ACCESS.slice(isReadOnly(volume) ? 1 : 0)) },
    },
  });
}

const nameOfMapping = (cluster: Cluster, { sdc, volume }: pb.Mapping) =>
  `${nameOf(cluster, sdc)} on ${nameOf(cluster, volume)}`;

const limits = (cluster: Cluster, mapping: pb.Mapping) =>
  editor(MAPPING, mapping.id, MAPPING.dialogs.limits, {
    title: `Limits of ${nameOfMapping(cluster, mapping)}`,
    text: "Where a limit is given both ways, the lower one counts.",
  });

const unmap = (cluster: Cluster, { volume, sdc }: pb.Mapping) =>
  confirm(
    `Unmap ${nameOf(cluster, volume)} from ${nameOf(cluster, sdc)}?`,
    "Unmap",
    "The client's I/O to this volume will fail immediately. Unmount it first.",
    { unmap: { volume, sdc } },
    true,
  );

function describe(mapping: pb.Mapping) {
  const { iops, iops_per_gib, bytes_per_s, bytes_per_s_per_gib } = mapping.limits ?? UNLIMITED;
  const given = [
    iops && `${count(iops)} IOPS`,
    iops_per_gib && `${count(iops_per_gib)} IOPS per GiB`,
    bytes_per_s && rate(bytes_per_s),
    bytes_per_s_per_gib && `${rate(bytes_per_s_per_gib)} per GiB`,
  ].filter(Boolean);
  return `${mapping.read_only ? "Read-only" : "Read-write"}, ${given.join(", ") || "no limits"}`;
}

export function MappingItem(props: { cluster: Cluster; mapping: pb.Mapping; title: ComponentChildren }) {
  const { cluster, mapping } = props;
  const actions = [
    action("Limits", "frontend", () => limits(cluster, mapping)),
    settingsAction(MAPPING, "frontend", { id: mapping.id, name: nameOfMapping(cluster, mapping) }),
    action("Unmap", "frontend", () => unmap(cluster, mapping)),
  ];
  return (
    <Item title={props.title} aside={<Actions of={nameOfMapping(cluster, mapping)} list={actions} />}>
      <span class="muted">{describe(mapping)}</span>
    </Item>
  );
}
