// SPDX-License-Identifier: MIT
// Actions on the selected rows of a list.
import { del, post } from "../api";
import { pathOf } from "../attributes";
import * as field from "../fields";
import { count, listed, plural } from "../format";
import { action, prompt, type Progress } from "../forms";
import { groupBy, isSnapshot, mappingsOf, nameOf, type Cluster, type Named } from "../model";
import { VOLUME } from "../resources";
import type * as v1 from "../v1";
import { snapshotGroup } from "./snapshot-prompts";
import { retention } from "./volume-prompts";

/** One request for each object. It stops at the first that fails, and the next submission resumes there. */
export function forEach<T>(objects: T[], name: (object: T) => string) {
  let done = 0;
  return async (send: (object: T) => Promise<unknown>, report: (progress: Progress) => void) => {
    for (const object of objects.slice(done)) {
      report({ text: name(object), done, total: objects.length });
      await send(object).catch((error: Error) => {
        throw new Error(`Stopped at ${name(object)}, after ${done} of ${objects.length}: ${error.message}`);
      });
      done++;
    }
  };
}

const ownName = ({ name }: Named) => name;

/** A dialog that destroys them must name them all. */
const allNames = (objects: Named[]) => listed(objects.map(ownName), objects.length);

const typed = (phrase: string) =>
  field.text(`Type “${phrase}” to confirm`, {}, (value) => value === phrase || field.fail("That does not match"));

/** Each pool has its own retention. */
function undoOf(cluster: Cluster, volumes: v1.Volume[]) {
  const pools = [...groupBy(volumes, (volume) => volume.pool_id)];
  return pools
    .map(([pool, [first]]) => (pools.length > 1 ? `In ${nameOf(cluster, pool)}: ` : "") + retention(cluster, first!))
    .join(" ");
}

function removeAll(cluster: Cluster, volumes: v1.Volume[]) {
  const run = forEach(volumes, ownName);
  return prompt({
    title: `Delete ${plural(volumes.length, volumes.every(isSnapshot) ? "snapshot" : "volume")}?`,
    verb: "Delete",
    danger: true,
    operation: "deleteVolume",
    bulk: true,
    undo: undoOf(cluster, volumes),
    text: `This deletes ${allNames(volumes)}, but no other snapshots or clones.`,
    fields: { confirmation: typed(`delete ${volumes.length}`) },
    submit: (_, __, report) => run(({ id }) => del(pathOf(VOLUME, id)), report),
  });
}

export const bulkOfVolumes = (cluster: Cluster) => ({
  nameOf: ownName,
  actions: (volumes: v1.Volume[]) => {
    const used = volumes.find((volume) => volume.publication_protocol ?? mappingsOf(cluster, volume).length);
    const blocked = used && `${used.publication_protocol ? "Unpublish" : "Unmap"} ${used.name} first`;
    return [
      !volumes.some(isSnapshot) && action("Snapshot selected", "frontend", () => snapshotGroup(cluster, volumes)),
      action("Delete selected", "frontend", () => removeAll(cluster, volumes), { blocked }),
    ];
  },
});

function undeleteAll(volumes: v1.DeletedVolume[]) {
  const run = forEach(volumes, ownName);
  return prompt({
    title: `Restore ${count(volumes.length)} of the deleted volumes`,
    verb: "Restore",
    text: `This restores ${allNames(volumes)}, without mappings. Each name must be free.`,
    submit: (_, __, report) => run(({ id }) => post(`deleted-volumes/${id}/actions/undelete`), report),
  });
}

function purgeAll(volumes: v1.DeletedVolume[]) {
  const run = forEach(volumes, ownName);
  return prompt({
    title: `Purge ${plural(volumes.length, "deleted volume")}?`,
    verb: "Purge",
    danger: true,
    operation: "purgeDeletedVolume",
    bulk: true,
    text: `This purges ${allNames(volumes)}.`,
    fields: { confirmation: typed(`purge ${volumes.length}`) },
    submit: (_, __, report) => run(({ id }) => del(`deleted-volumes/${id}`), report),
  });
}

export const bulkOfDeleted = {
  nameOf: (volume: v1.DeletedVolume) => `deleted ${volume.name}`,
  actions: (volumes: v1.DeletedVolume[]) => [
    action("Restore selected", "frontend", () => undeleteAll(volumes)),
    action("Purge selected", "frontend", () => purgeAll(volumes)),
  ],
};
