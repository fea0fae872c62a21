// SPDX-License-Identifier: MIT
import type { ComponentChildren } from "preact";
import { del } from "../api";
import { creation, editor, pathOf, settingsAction } from "../attributes";
import * as field from "../fields";
import { count, rate } from "../format";
import { action, Actions } from "../forms";
import { isReadOnly, mappingsOf, nameOf, type Cluster } from "../model";
import { MAPPING } from "../resources";
import type * as v1 from "../v1";
import { Item } from "../widgets";
import { destroy } from "./common-prompts";

const ACCESS: field.Option<boolean>[] = [
  [false, "Writable"],
  [true, "Read-only"],
];

export function map(cluster: Cluster, volume: v1.Volume) {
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
    fixed: { volume_id: volume.id, shared },
    styles: {
      sdc_id: {
        field: field.pick(
          "Client",
          field.named(cluster.sdcs.filter(({ id }) => !others.some(({ sdc_id }) => sdc_id === id))),
        ),
      },
      read_only: { field: field.choice("Access", ACCESS.slice(isReadOnly(volume) ? 1 : 0)) },
    },
  });
}

const nameOfMapping = (cluster: Cluster, { sdc_id: sdc, volume_id: volume }: v1.Mapping) =>
  `${nameOf(cluster, sdc)} on ${nameOf(cluster, volume)}`;

const limits = (cluster: Cluster, mapping: v1.Mapping) =>
  editor(MAPPING, mapping.id, MAPPING.dialogs.limits, {
    title: `Limits of ${nameOfMapping(cluster, mapping)}`,
    text: "Where a limit is given both ways, the lower one counts.",
  });

const unmap = (cluster: Cluster, { id, volume_id: volume, sdc_id: sdc }: v1.Mapping) =>
  destroy(
    `Unmap ${nameOf(cluster, volume)} from ${nameOf(cluster, sdc)}?`,
    "Unmap",
    "deleteMapping",
    () => del(pathOf(MAPPING, id)),
    "Unmount it first.",
  );

function describe(mapping: v1.Mapping) {
  const { iops_limit, iops_per_gib, bandwidth_limit_bytes, bandwidth_per_gib_bytes } = mapping;
  const given = [
    iops_limit && `${count(iops_limit)} IOPS`,
    iops_per_gib && `${count(iops_per_gib)} IOPS per GiB`,
    bandwidth_limit_bytes && rate(bandwidth_limit_bytes),
    bandwidth_per_gib_bytes && `${rate(bandwidth_per_gib_bytes)} per GiB`,
  ].filter(Boolean);
  return `${mapping.read_only ? "Read-only" : "Writable"}, ${given.join(", ") || "no limits"}`;
}

export function MappingItem(props: { cluster: Cluster; mapping: v1.Mapping; title: ComponentChildren }) {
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
