// SPDX-License-Identifier: MIT
import { act, post } from "../api";
import { bytes } from "../format";
import { Field, Select, type Prompt, type Values } from "../forms";
import { poolLabel, type Mapping, type Overview, type Volume } from "../model";

const GIB = 2 ** 30;
export const NAME_MAX = 31;
const ACCESS_MODES: [string, string][] = [
  ["ReadWrite", "Read-write"],
  ["ReadOnly", "Read-only"],
];

/** Rounded up to a whole MiB. */
const size = (values: Values) => ({ exactSizeInKb: Math.ceil(Number(values.gib) * 1024) * 1024 });

export const create = (cluster: Overview): Prompt => ({
  title: "Create volume",
  verb: "Create",
  submit: (values) => post("/api/types/Volume/instances", { ...values, ...size(values) }),
  children: (
    <>
      <Field label="Name" name="name" maxLength={NAME_MAX} />
      <Field label="Size (GiB)" name="gib" type="number" min={0.001} step="any" />
      <Select
        label="Storage pool"
        name="storagePoolId"
        options={cluster.pools.map((pool) => [pool.id, poolLabel(cluster, pool)])}
      />
      <Select
        label="Provisioning"
        name="volumeType"
        options={[
          ["ThinProvisioned", "Thin: allocate on write"],
          ["ThickProvisioned", "Thick: reserve the full size"],
        ]}
      />
    </>
  ),
});

export const rename = (volume: Volume): Prompt => ({
  title: `Rename ${volume.name}`,
  verb: "Rename",
  submit: (values) => act("Volume", volume.id, "setVolumeName", values),
  children: <Field label="Name" name="newName" maxLength={NAME_MAX} defaultValue={volume.name} />,
});

export const resize = (volume: Volume): Prompt => ({
  title: `Resize ${volume.name}`,
  verb: "Resize",
  submit: (values) => act("Volume", volume.id, "setVolumeSize", size(values)),
  children: (
    <>
      <p>The current size is {bytes(volume.size)}. A volume cannot shrink.</p>
      <Field label="New size (GiB)" name="gib" type="number" min={volume.size / GIB} step="any" />
    </>
  ),
});

export const remove = (volume: Volume, related: boolean): Prompt => ({
  title: `Delete ${volume.name}?`,
  verb: "Delete",
  danger: true,
  submit: async ({ confirmation, removeMode }) => {
    if (confirmation !== volume.name) throw new Error("The name does not match.");
    const outcome = await act("Volume", volume.id, "removeVolume", { removeMode });
    location.hash = "volumes";
    return outcome;
  },
  children: (
    <>
      <p>The data will be destroyed. This cannot be undone unless the pool retains deleted volumes.</p>
      {related && (
        <Select
          label="What to delete"
          name="removeMode"
          options={[
            ["ONLY_ME", "Only this volume"],
            ["INCLUDING_DESCENDANTS", "This volume, its snapshots and clones"],
            ["DESCENDANTS_ONLY", "Only its snapshots and clones"],
            ["WHOLE_VTREE", "The whole tree, including its sources"],
          ]}
        />
      )}
      <Field label="Type the volume name to confirm" name="confirmation" />
    </>
  ),
});

export const map = (volume: Volume, cluster: Overview): Prompt => ({
  title: `Map ${volume.name}`,
  verb: "Map",
  danger: !!volume.mappings,
  submit: (values) => act("Volume", volume.id, "addMappedSdc", { ...values, allowMultipleMappings: !!volume.mappings }),
  children: (
    <>
      {volume.mappings && (
        <p class="notice warn">
          This volume is already mapped. Clients that share it without coordination will corrupt its data.
        </p>
      )}
      <Select
        label="Client"
        name="sdcId"
        options={cluster.sdcs
          .filter((sdc) => !volume.mappings?.some((mapping) => mapping.sdcId === sdc.id))
          .map((sdc) => [sdc.id, sdc.name])}
      />
      <Select label="Access" name="accessMode" options={ACCESS_MODES.slice(volume.readOnly ? 1 : 0)} />
    </>
  ),
});

export const unmap = (volume: Volume, { sdcId, sdcName }: Mapping): Prompt => ({
  title: `Unmap ${volume.name} from ${sdcName}?`,
  verb: "Unmap",
  danger: true,
  submit: () => act("Volume", volume.id, "removeMappedSdc", { sdcId }),
  children: <p>The client's I/O to this volume will fail immediately. Unmount it first.</p>,
});

export const limit = (volume: Volume, mapping: Mapping): Prompt => ({
  title: `Limits for ${mapping.sdcName}`,
  verb: "Set limits",
  submit: ({ iopsLimit, mib }) =>
    act("Volume", volume.id, "setMappedSdcLimits", {
      sdcId: mapping.sdcId,
      iopsLimit,
      bandwidthLimitInKbps: Number(mib) * 1024,
    }),
  children: (
    <>
      <p>0 means unlimited.</p>
      <Field label="IOPS" name="iopsLimit" type="number" min={0} defaultValue={String(mapping.limitIops)} />
      <Field label="Bandwidth (MiB/s)" name="mib" type="number" min={0} defaultValue={String(mapping.limitBwInMbps)} />
    </>
  ),
});
