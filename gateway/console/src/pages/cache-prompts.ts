// SPDX-License-Identifier: MIT
// Recovery from a failed write-back cache.
import { ApiError } from "../api";
import { act, editor } from "../attributes";
import { type CacheFailure } from "../cache-failures";
import * as field from "../fields";
import { listed } from "../format";
import { action, prompt } from "../forms";
import { CACHE } from "../resources";
import type * as v1 from "../v1";
import { addAndWait } from "./device-prompts";

const namesOf = (devices: v1.Device[]) => listed(devices.map(({ name }) => name));

const locateSsd = ({ sds, cache }: CacheFailure) =>
  editor(CACHE, cache.id, CACHE.dialogs.path, {
    title: `New path of the SSD ${cache.path}`,
    text: "The SDS checks that it is the same SSD, and reopens its devices within a minute.",
    styles: { path: { label: `Path on ${sds.name}` } },
  });

/** An earlier attempt may have removed it. The MDM refuses a device with the only current replica of a PG. */
async function removeWithDevices({ cache }: CacheFailure) {
  try {
    await act(CACHE, cache.id, "remove-lost");
  } catch (error) {
    if (!(error instanceof ApiError && error.status === 404)) throw error;
  }
}

async function addAgain(devices: v1.Device[]) {
  const notes: string[] = [];
  for (const { name, sds_id, pool_id, path, media } of devices) {
    const note = await addAndWait({ name, sds_id, pool_id, path, media }).catch(
      (error: Error) => `${error.message}. Add it under Devices`,
    );
    if (note) notes.push(`${name} at ${path}: ${note}.`);
  }
  return notes.join(" ");
}

const giveUpSsd = (failure: CacheFailure) =>
  prompt({
    title: `Give up the SSD ${failure.cache.path}?`,
    verb: "Give up",
    danger: true,
    operation: "removeLostCache",
    text: `The SSD had the newest data of ${namesOf(failure.devices)}. This removes those devices and the cache, and
      adds the same devices again, empty. Their data is rebuilt from the other replicas.
      Add a new cache afterwards.`,
    fields: { confirmation: field.confirmation("SDS", failure.sds.name) },
    submit: async () => {
      await removeWithDevices(failure);
      return { note: await addAgain(failure.devices) };
    },
  });

const salvage = ({ cache, damaged, needed }: CacheFailure) =>
  prompt({
    title: `Salvage ${namesOf(damaged)}?`,
    verb: "Salvage",
    danger: needed,
    text: `The damaged part of ${cache.path} is abandoned. The SDS reads all data of each device, keeps the blocks that
      match their checksums, and resynchronizes the rest from the other replicas.`,
    fields: {
      accept_data_loss: {
        ...field.checkbox("Accept data loss in PGs without another current replica", {
          hint: "First start the SDSs that are down. Otherwise unmap the pool's volumes; blocks may fail or revert.",
        }),
        shown: () => needed,
      },
    },
    submit: (values) => act(CACHE, cache.id, "abandon", { device_ids: damaged.map(({ id }) => id), ...values }),
  });

export function recoveryActions(failure?: CacheFailure) {
  if (!failure) return [];
  const { damaged, lost, needed } = failure;
  return [
    damaged.length > 0 && action("Salvage", "backend", () => salvage(failure), { primary: true }),
    lost && action("New path", "backend", () => locateSsd(failure)),
    lost && !needed && action("Give up the SSD", "backend", () => giveUpSsd(failure)),
  ];
}
