// SPDX-License-Identifier: MIT
import { command, type Draft } from "../api";
import { editor, type Resource } from "../attributes";
import * as field from "../fields";
import { prompt } from "../forms";
import { isSnapshot, poolLabel, type Cluster, type Named } from "../model";
import type * as pb from "../proto";

export const confirm = (title: string, verb: string, text: string, body: Draft<pb.Command>, danger = false) =>
  prompt({ title, verb, text, danger, submit: () => command(body) });

export const rename = (resource: Resource, { id, name }: Named) =>
  editor(resource, id, ["name"], { title: `Rename ${name}`, verb: "Rename", current: { name } });

export const remove = (kind: pb.Kind, { id, name }: Named, text: string) =>
  confirm(`Remove ${name}?`, "Remove", text, { remove: { kind, id } }, true);

/** Of something that holds replicas. The MDM refuses to remove the last current one either way. */
export const drain = (kind: pb.Kind, noun: string, { id, name }: Named) =>
  prompt({
    title: `Remove ${noun} ${name}?`,
    verb: "Remove",
    danger: true,
    text: "Its data first moves to the other disks, online. A removed disk can only be added again as an empty one.",
    fields: {
      force: field.checkbox("Remove it at once", { hint: "Its data has a replica less until it is rebuilt." }),
      confirmation: field.confirmation(noun, name),
    },
    submit: ({ force }) => command({ remove: { kind, id, force } }),
  });

export const cancelRemoval = (kind: pb.Kind, { id, name }: Named) =>
  confirm(`Keep ${name}?`, "Keep it", "The removal stops, and data is rebalanced onto it again.", {
    leave: { kind, id, stay: true },
  });

export const setSite = (resource: Resource, { id, name }: Named) =>
  editor(resource, id, ["site"], { title: `Site of ${name}` });

export const poolOptions = (cluster: Cluster, pools = cluster.map.pools) =>
  pools.map((pool): field.Option<number> => [pool.id, poolLabel(cluster, pool)]);

export const domainChoice = (cluster: Cluster) => ({
  field: field.choice("Protection domain", field.named(cluster.map.domains)),
});

/** Snapshots come last, since they are rarely meant. */
export const volumePicker = (cluster: Cluster, offered: (volume: pb.Volume) => boolean = () => true) =>
  field.several(
    "Volumes",
    field.named(
      cluster.map.volumes
        .filter((volume) => !volume.owner && offered(volume))
        .sort((a, b) => Number(isSnapshot(a)) - Number(isSnapshot(b)) || a.name.localeCompare(b.name)),
    ),
  );

export const MEDIA: field.Option<pb.Media>[] = [
  ["MEDIA_UNSET", "As detected"],
  ["MEDIA_SSD", "SSD"],
  ["MEDIA_HDD", "Hard disk"],
];

export const labelOf = <T>(options: field.Option<T>[], value: T) => options.find(([each]) => each === value)?.[1] ?? "";
