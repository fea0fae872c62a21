// SPDX-License-Identifier: MIT
// Recovery from a failed write-back cache.
import { command } from "../api";
import { editor } from "../attributes";
import { lacksCache, type CacheFailure } from "../cache-failures";
import * as field from "../fields";
import { listed } from "../format";
import { action, prompt } from "../forms";
import { byId, loadCluster, type Cluster } from "../model";
import type * as pb from "../proto";
import { CACHE } from "../resources";
import { addAndWait } from "./disk-prompts";

const namesOf = (disks: pb.Device[]) => listed(disks.map(({ name }) => name));

const locateSsd = ({ sds, cache }: CacheFailure) =>
  editor(CACHE, cache.id, CACHE.dialogs.path, {
    title: `New path of the SSD ${cache.path}`,
    text: "The server checks that it is the same SSD, and reopens its disks within a minute.",
    styles: { path: { label: `Path on ${sds.name}` } },
  });

/** Skips what an earlier attempt has done. The MDM refuses a disk with the only current replica of a PG. */
async function removeWithDisks(cluster: Cluster, { sds, cache, disks }: CacheFailure) {
  const { map } = await loadCluster(cluster);
  const remaining = disks.flatMap(({ id }) => byId(map.devices, id) ?? []);
  if (!remaining.every(lacksCache)) throw new Error("The cache or its disks have changed state. Check the alerts.");
  for (const { id } of remaining) await command({ remove: { kind: "KIND_DEVICE", id, force: true } });
  if (byId(byId(map.sdss, sds.id)?.caches ?? [], cache.id))
    await command({ cache_remove: { sds: sds.id, id: cache.id } });
}

async function addAgain(cluster: Cluster, disks: pb.Device[]) {
  const notes: string[] = [];
  for (const { name, sds, pool, path, media } of disks) {
    const note = await addAndWait(cluster, { name, sds, pool, path, media }).catch(
      (error: Error) => `${error.message}. Add it under Disks`,
    );
    if (note) notes.push(`${name} at ${path}: ${note}.`);
  }
  return notes.join(" ");
}

const giveUpSsd = (cluster: Cluster, failure: CacheFailure) =>
  prompt({
    title: `Give up the SSD ${failure.cache.path}?`,
    verb: "Give up",
    danger: true,
    text: `The SSD had the newest data of ${namesOf(failure.disks)}. This removes those disks and the cache, and adds
      the same disks again, empty. Their data is rebuilt from the other replicas. Add a new cache afterwards.`,
    fields: { confirmation: field.confirmation("server", failure.sds.name) },
    submit: async () => {
      await removeWithDisks(cluster, failure);
      return { note: await addAgain(cluster, failure.disks) };
    },
  });

const salvage = ({ sds, cache, damaged, needed }: CacheFailure) =>
  prompt({
    title: `Salvage ${namesOf(damaged)}?`,
    verb: "Salvage",
    danger: needed,
    text: `The damaged part of ${cache.path} is abandoned. The server reads all data of each disk, keeps the blocks that
      match their checksums, and resynchronizes the rest from the other replicas.`,
    fields: {
      accept_loss: {
        ...field.checkbox("Accept data loss in PGs without another current replica", {
          hint: "First start the servers that are down. Otherwise unmap the pool's volumes; blocks may fail or revert.",
        }),
        shown: () => needed,
      },
    },
    submit: (values) =>
      command({ cache_set: { sds: sds.id, id: cache.id, abandon: damaged.map(({ id }) => id), ...values } }),
  });

export function recoveryActions(cluster: Cluster, failure?: CacheFailure) {
  if (!failure) return [];
  const { damaged, lost, needed } = failure;
  return [
    damaged.length > 0 && action("Salvage", "backend", () => salvage(failure), { primary: true }),
    lost && action("New path", "backend", () => locateSsd(failure)),
    lost && !needed && action("Give up the SSD", "backend", () => giveUpSsd(cluster, failure)),
  ];
}
