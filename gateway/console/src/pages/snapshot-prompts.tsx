// SPDX-License-Identifier: MIT
import { act, post } from "../api";
import { dateTime } from "../format";
import { Field, Select, type Prompt, type Values } from "../forms";
import type { SnapshotPolicy, Volume } from "../model";
import { NAME_MAX } from "./volume-prompts";

const system = (action: string, body: object) => post(`/api/instances/System/action/${action}`, body);
const split = (list = "") => list.split(",").map((item) => item.trim());

const access = (name: string) => (
  <Select
    label="Access"
    name={name}
    options={[
      ["ReadOnly", "Read-only"],
      ["ReadWrite", "Writable"],
    ]}
  />
);

export const snapshot = (volume: Volume): Prompt => ({
  title: `Snapshot of ${volume.name}`,
  verb: "Take snapshot",
  submit: ({ name, accessModeLimit }) =>
    system("snapshotVolumes", { snapshotDefs: [{ volumeId: volume.id, snapshotName: name }], accessModeLimit }),
  children: (
    <>
      <Field label="Name (optional)" name="name" maxLength={NAME_MAX} required={false} />
      {access("accessModeLimit")}
    </>
  ),
});

export const snapshotGroup = (volumes: Volume[]): Prompt => ({
  title: "Snapshot a consistency group",
  verb: "Take snapshots",
  submit: async ({ names, accessModeLimit }) => {
    const snapshotDefs = split(names).map((name) => {
      const volume = volumes.find((each) => each.name === name);
      if (!volume) throw new Error(`There is no volume "${name}".`);
      return { volumeId: volume.id };
    });
    return await system("snapshotVolumes", { snapshotDefs, accessModeLimit });
  },
  children: (
    <>
      <p>All volumes are captured at the same instant.</p>
      <Field label="Volume names, separated by commas" name="names" />
      {access("accessModeLimit")}
    </>
  ),
});

export const clone = (source: Volume): Prompt => ({
  title: `Clone ${source.name}`,
  verb: "Clone",
  submit: ({ name }) => system("createThinClone", { snapshotDefs: [{ volumeId: source.id, snapshotName: name }] }),
  children: <Field label="Name of the new volume" name="name" maxLength={NAME_MAX} />,
});

export const revert = (volume: Volume, source: Volume): Prompt => ({
  title: `Revert ${volume.name}?`,
  verb: "Revert",
  danger: true,
  submit: async ({ confirmation }) => {
    if (confirmation !== volume.name) throw new Error("The name does not match.");
    return await act("Volume", volume.id, "overwriteVolumeContent", { srcVolumeId: source.id });
  },
  children: (
    <>
      <p>
        Its current data will be replaced by that of {source.name}, created {dateTime(source.created * 1000)}. This
        cannot be undone.
      </p>
      <Field label="Type the volume name to confirm" name="confirmation" />
    </>
  ),
});

export const removeGroup = (members: Volume[]): Prompt => ({
  title: `Delete ${members.length} snapshots?`,
  verb: "Delete group",
  danger: true,
  submit: () => system("removeConsistencyGroupSnapshots", { snapGroupId: members[0]?.group }),
  children: <p>This destroys {members.map((member) => member.name).join(", ")}.</p>,
});

const schedule = (values: Values) => ({
  autoSnapshotCreationCadenceInMin: values.minutes,
  numOfRetainedSnapshotsPerLevel: split(values.keep),
});

const scheduleFields = (minutes: number, keep: number[]) => (
  <>
    <Field label="Interval (minutes)" name="minutes" type="number" min={1} defaultValue={String(minutes)} />
    <Field label="Snapshots to keep per level" name="keep" pattern="\d+(, *\d+)*" defaultValue={keep.join(", ")} />
    <p class="muted">With an interval of 60, “24, 7” keeps 24 hourly and 7 daily snapshots.</p>
  </>
);

export const createPolicy = (): Prompt => ({
  title: "Create snapshot policy",
  verb: "Create",
  submit: (values) => post("/api/types/SnapshotPolicy/instances", { ...values, ...schedule(values) }),
  children: (
    <>
      <Field label="Name" name="name" maxLength={NAME_MAX} />
      {scheduleFields(60, [24, 7])}
      {access("snapshotAccessMode")}
    </>
  ),
});

export const editPolicy = (policy: SnapshotPolicy): Prompt => ({
  title: `Edit ${policy.name}`,
  verb: "Save",
  submit: (values) => act("SnapshotPolicy", policy.id, "modifySnapshotPolicy", schedule(values)),
  children: (
    <>
      <p>Snapshots beyond the new retention will be deleted.</p>
      {scheduleFields(policy.autoSnapshotCreationCadenceInMin, policy.numOfRetainedSnapshotsPerLevel)}
    </>
  ),
});

const CONSEQUENCES = {
  Pause: "No snapshots are taken until it is resumed.",
  Resume: "The next snapshot is taken at the next interval.",
  Remove: "Only a policy without volumes can be removed.",
};

export const policyAction = (policy: SnapshotPolicy, verb: keyof typeof CONSEQUENCES): Prompt => ({
  title: `${verb} ${policy.name}?`,
  verb,
  danger: verb === "Remove",
  submit: () => act("SnapshotPolicy", policy.id, `${verb.toLowerCase()}SnapshotPolicy`),
  children: <p>{CONSEQUENCES[verb]}</p>,
});

export const joinPolicy = (volume: Volume, policies: SnapshotPolicy[]): Prompt => ({
  title: `Schedule snapshots of ${volume.name}`,
  verb: "Add to policy",
  submit: ({ policy = "" }) =>
    act("SnapshotPolicy", policy, "addSourceVolumeToSnapshotPolicy", { sourceVolumeId: volume.id }),
  children: <Select label="Policy" name="policy" options={policies.map((policy) => [policy.id, policy.name])} />,
});

export const leavePolicy = (volume: Volume, policy: SnapshotPolicy): Prompt => ({
  title: `Remove ${volume.name} from ${policy.name}?`,
  verb: "Leave policy",
  danger: true,
  submit: (values) =>
    act("SnapshotPolicy", policy.id, "removeSourceVolumeFromSnapshotPolicy", { ...values, sourceVolumeId: volume.id }),
  children: (
    <Select
      label="Snapshots taken by the policy"
      name="autoSnapshotRemovalAction"
      options={[
        ["Detach", "Keep them"],
        ["Remove", "Delete them"],
      ]}
    />
  ),
});
