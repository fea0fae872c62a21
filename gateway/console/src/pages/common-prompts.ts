// SPDX-License-Identifier: MIT
import { del } from "../api";
import { act, editor, pathOf, type Resource } from "../attributes";
import { deletionOf } from "../destructive";
import * as field from "../fields";
import { prompt, type Outcome } from "../forms";
import { isSnapshot, poolLabel, type Cluster, type Id, type Named } from "../model";
import type * as v1 from "../v1";

export const confirm = (title: string, verb: string, text: string, submit: () => Promise<Outcome>, danger = false) =>
  prompt({ title, verb, text, danger, submit });

export const rename = (resource: Resource, { id, name }: Named) =>
  editor(resource, id, ["name"], { title: `Rename ${name}`, verb: "Rename", current: { name } });

/** Confirms an operation that destroys something. `text` adds to what the API says about it. */
export const destroy = (title: string, verb: string, operation: string, submit: () => Promise<Outcome>, text = "") =>
  prompt({ title, verb, operation, text: text || undefined, danger: true, submit });

export const remove = (resource: Resource, { id, name }: Named, text?: string) =>
  destroy(`Remove ${name}?`, "Remove", deletionOf(resource.plural), () => del(pathOf(resource, id)), text);

/** Of something that holds replicas. The MDM refuses to remove the last current one either way. */
export const drain = (resource: Resource, noun: string, { id, name }: Named) =>
  prompt({
    title: `Remove ${noun} ${name}?`,
    verb: "Remove",
    danger: true,
    operation: deletionOf(resource.plural),
    fields: {
      force: field.checkbox("Remove it at once", { hint: "Its data has a replica less until it is rebuilt." }),
      confirmation: field.confirmation(noun, name),
    },
    submit: ({ force }) => del(pathOf(resource, id), { force }),
  });

export const cancelRemoval = (resource: Resource, { id, name }: Named) =>
  confirm(`Keep ${name}?`, "Keep it", "The removal stops, and data is rebalanced onto it again.", () =>
    act(resource, id, "cancel-removal"),
  );

export const setSite = (resource: Resource, { id, name }: Named) =>
  editor(resource, id, ["site"], { title: `Site of ${name}` });

export const poolOptions = (cluster: Cluster, pools = cluster.pools) =>
  pools.map((pool): field.Option<Id> => [pool.id, poolLabel(cluster, pool)]);

export const domainChoice = (cluster: Cluster) => ({
  field: field.choice("Protection domain", field.named(cluster.protection_domains)),
});

/** Snapshots come last, since they are rarely meant. */
export const volumePicker = (cluster: Cluster, offered: (volume: v1.Volume) => boolean = () => true) =>
  field.several(
    "Volumes",
    field.named(
      cluster.volumes
        .filter(offered)
        .sort((a, b) => Number(isSnapshot(a)) - Number(isSnapshot(b)) || a.name.localeCompare(b.name)),
    ),
  );

export const MEDIA = { auto: "As detected", ssd: "SSD", hdd: "Hard disk" };
