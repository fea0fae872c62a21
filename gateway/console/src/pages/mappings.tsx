// SPDX-License-Identifier: MIT
import type { ComponentChildren } from "preact";
import { command } from "../api";
import { editor, type Resource } from "../attributes";
import * as field from "../fields";
import { count, rate } from "../format";
import { action, Actions, prompt } from "../forms";
import { isReadOnly, mappingsOf, nameOf, type Cluster } from "../model";
import type * as pb from "../proto";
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
  return prompt({
    title: `Map ${volume.name}`,
    verb: "Map",
    danger: shared,
    text: shared && (
      <p class="notice warn">
        This volume is already mapped. Clients that share it without coordination will corrupt its data.
      </p>
    ),
    fields: {
      sdc: field.pick(
        "Client",
        field.named(cluster.map.sdcs.filter(({ id }) => !others.some(({ sdc }) => sdc === id))),
      ),
      read_only: field.choice("Access", ACCESS.slice(isReadOnly(volume) ? 1 : 0)),
    },
    submit: (values) => command({ map: { volume: volume.id, shared, ...values } }),
  });
}

const LIMITS = ["iops_limit", "iops_per_gib", "bandwidth_limit_bytes", "bandwidth_per_gib_bytes"];
const MAPPING: Resource = {
  noun: "Mapping",
  plural: "mappings",
  styles: Object.fromEntries(LIMITS.map((name) => [name, { none: "Unlimited" }])),
};

const limits = (cluster: Cluster, mapping: pb.Mapping) =>
  editor(MAPPING, mapping.id, (name) => LIMITS.includes(name), {
    title: `Limits of ${nameOf(cluster, mapping.sdc)} on ${nameOf(cluster, mapping.volume)}`,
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
    action("Unmap", "frontend", () => unmap(cluster, mapping)),
  ];
  return (
    <Item title={props.title} aside={<Actions list={actions} />}>
      <span class="muted">{describe(mapping)}</span>
    </Item>
  );
}
