// SPDX-License-Identifier: MIT
import { post } from "../api";
import { act, creation, editor, settings, update, type Style, type Styles } from "../attributes";
import * as field from "../fields";
import { capitalize, dateTime, listed, plural, WEEKDAYS } from "../format";
import { prompt } from "../forms";
import { isSnapshot, isTenant, mappingsOf, nowMs, type Cluster } from "../model";
import { SNAPSHOT_POLICY, VOLUME } from "../resources";
import type * as v1 from "../v1";
import { confirm, remove, volumePicker } from "./common-prompts";
import { retention } from "./volume-prompts";

const NAMED_INTERVALS: field.Texts = { hourly: "1h", daily: "1d", weekly: "1w" };

const ACCESS_HINT = "The console proposes read-only snapshots; the CLI makes writable ones by default.";

const access = () =>
  field.choice(
    "Access",
    [
      [true, "Read-only"],
      [false, "Writable"],
    ],
    { hint: ACCESS_HINT },
  );

function secureFor(cluster: Cluster, label: string, zero: string): field.Field<number | undefined> {
  const period = field.protection(label, { zero, hint: "Until then nobody can delete or change it." });
  const parse = async (text: string) => {
    const { value, preview } = await period.parse(text);
    const end = dateTime(nowMs(cluster) + value * 1000);
    return { value: value || undefined, preview: value ? `${preview}: until ${end}. This cannot be shortened.` : "" };
  };
  return field.onlyIf(!isTenant(cluster), { ...period, parse });
}

export const snapshot = (cluster: Cluster, volume: v1.Volume) =>
  prompt({
    title: `Snapshot of ${volume.name}`,
    verb: "Take snapshot",
    fields: {
      name: field.name("Name", { empty: "Automatic" }),
      read_only: access(),
      secure_seconds: secureFor(cluster, "Secure for", "Not secure"),
    },
    submit: ({ name, ...values }) => act(VOLUME, volume.id, "snapshot", { name: name || undefined, ...values }),
  });

export const snapshotGroup = (cluster: Cluster, chosen: v1.Volume[] = []) =>
  prompt({
    title: "Snapshot a consistency group",
    verb: "Take snapshots",
    text: "All volumes are captured at the same instant.",
    fields: {
      volumes: { ...volumePicker(cluster), initial: chosen.map(({ id }) => id).join() },
      read_only: access(),
      secure_seconds: secureFor(cluster, "Secure for", "Not secure"),
    },
    submit: ({ volumes, ...values }) =>
      post("volumes/actions/snapshot", { members: volumes.map((volume_id) => ({ volume_id })), ...values }),
  });

/** The secure period comes last, because it forbids the other changes. */
export const protect = (cluster: Cluster, volume: v1.Volume) =>
  editor(VOLUME, volume.id, VOLUME.dialogs.protect, {
    title: `Protect ${volume.name}`,
    styles: { locked: { wrap: (input) => field.onlyIf(!!volume.created_by_policy_id, input) } },
    more: { secure_seconds: secureFor(cluster, "Secure from now for", "Unchanged") },
    send: async (body, { secure_seconds: seconds }) => {
      const outcome = Object.keys(body).length ? await update(VOLUME, volume.id, body) : undefined;
      return seconds ? await act(VOLUME, volume.id, "secure", { seconds }) : outcome;
    },
  });

export const clone = (source: v1.Volume) =>
  prompt({
    title: `Clone ${source.name}`,
    verb: "Clone",
    fields: { name: field.name("Name of the new volume") },
    submit: ({ name }) => act(VOLUME, source.id, "clone", { name }),
  });

export const revert = (cluster: Cluster, volume: v1.Volume, source: v1.Volume) =>
  prompt({
    title: `Revert ${volume.name}?`,
    verb: "Revert",
    danger: true,
    operation: "revertVolume",
    undo: retention(cluster, volume),
    text: `Its current data will be replaced by that of ${source.name}, created
      ${dateTime(source.created_unix_s * 1000)}.`,
    fields: { confirmation: field.confirmation("volume", volume.name) },
    submit: () => act(VOLUME, volume.id, "revert", { source_id: source.id }),
  });

export function removeGroup(cluster: Cluster, volume: v1.Volume, members: v1.Volume[]) {
  const names = members.map(({ name }) => name);
  return prompt({
    title: `Delete ${plural(members.length, members.every(isSnapshot) ? "snapshot" : "volume")}?`,
    verb: "Delete group",
    danger: true,
    operation: "deleteConsistencyGroup",
    undo: retention(cluster, volume),
    text: `This deletes ${listed(names, 10)}.`,
    fields: { confirmation: field.text(`Type ${volume.name} to confirm`, {}, field.matches(volume.name)) },
    submit: () => post("volumes/actions/delete-group", { consistency_group_id: volume.consistency_group_id }),
  });
}

/** "02:00" or "Sun 02:00"; empty without a schedule. */
export function timeOfDay(schedule?: v1.Schedule | null) {
  const time = new Date((schedule?.at_seconds ?? 0) * 1000).toISOString().slice(11, 16);
  return schedule ? `${capitalize(schedule.weekday ?? "")} ${time}`.trim() : "";
}

function readTimeOfDay(text: string) {
  const [, day = "", hour, minute] = /^(?:([a-z]{3,})[ ,]+)?([01]?\d|2[0-3]):([0-5]\d)$/i.exec(text) ?? [];
  const weekday = day
    ? Object.entries(WEEKDAYS).find(([, name]) => name.toLowerCase().startsWith(day.toLowerCase()))?.[0]
    : null;
  if (!hour || weekday === undefined) field.fail("Give a time of day, such as 02:00 or Sun 23:30");
  return {
    weekday,
    at_seconds: Number(hour) * 3600 + Number(minute) * 60,
  };
}

function scheduleParts(schedule?: v1.Schedule | null): Style["parts"] {
  const zone = schedule?.zone ?? Intl.DateTimeFormat().resolvedOptions().timeZone;
  return {
    fields: {
      at: field.text("Time of day", { current: timeOfDay(schedule), empty: "Any" }, readTimeOfDay),
      zone: field.when((texts) => !!texts.at?.trim(), field.zone("Time zone", zone)),
    },
    value: ({ at, zone }) => (at ? { ...readTimeOfDay(at as string), zone } : null),
  };
}

const policyStyles = (policy?: v1.SnapshotPolicy): Styles => ({
  every_seconds: {
    input: field.protection,
    initial: 3600,
    wrap: (input) => ({ ...input, parse: (text) => input.parse(NAMED_INTERVALS[text.toLowerCase()] ?? text) }),
  },
  keep: {
    initial: [24, 7],
    none: undefined,
    wrap: (input) => ({
      ...input,
      hint: "With an interval of 1 h, “24, 7” keeps 24 hourly and 7 daily snapshots.",
      parse: async (text) => {
        const value = (await input.parse(text)).value as number[];
        return { value, preview: `${plural(value.length, "level")}, keeping ${listed(value.map(String), 16)}` };
      },
    }),
  },
  schedule: { parts: scheduleParts(policy?.schedule) },
  read_only: {
    label: "Access",
    initial: true,
    choices: { true: "Read-only", false: "Writable" },
    hint: ACCESS_HINT,
  },
});

export const createPolicy = () =>
  creation(SNAPSHOT_POLICY, { title: "Create snapshot policy", styles: policyStyles() });

/** How many snapshots the policy would delete with this retention; see ash_schedule_lifetime(). */
function expiring(cluster: Cluster, policy: v1.SnapshotPolicy, keep: number[]) {
  const lifetime = (seq: number) => keep.reduce((stride, level) => (seq % stride ? stride : stride * level), 1);
  return cluster.volumes.filter(
    (each) =>
      each.created_by_policy_id === policy.id &&
      !(each.locked || !!each.secure_until_unix_s || mappingsOf(cluster, each).length) &&
      policy.rounds - each.policy_round > lifetime(each.policy_round),
  ).length;
}

export function editPolicy(cluster: Cluster, policy: v1.SnapshotPolicy) {
  const doomed = (texts: field.Texts) => {
    const keep = (texts.keep ?? "").split(",").map(Number);
    return keep.every(Boolean) && keep.join() !== policy.keep.join() ? expiring(cluster, policy, keep) : 0;
  };
  return settings(SNAPSHOT_POLICY, policy.id, {
    title: `Edit ${policy.name}`,
    styles: policyStyles(policy),
    more: {
      expire: field.when((texts) => doomed(texts) > 0, field.checkbox("Delete the snapshots beyond the new retention")),
    },
    send: (body, { keep, expire }) => {
      if (expire === false)
        throw new Error(
          `This deletes ${plural(expiring(cluster, policy, keep as number[]), "snapshot")} for good. Confirm it above.`,
        );
      return update(SNAPSHOT_POLICY, policy.id, body);
    },
  });
}

export function pausePolicy({ id, name, paused }: v1.SnapshotPolicy) {
  const verb = paused ? "Resume" : "Pause";
  const text = paused
    ? "The next snapshot is taken at the next interval."
    : "No snapshots are taken until it is resumed.";
  return confirm(`${verb} ${name}?`, verb, text, () => update(SNAPSHOT_POLICY, id, { paused: !paused }));
}

export const removePolicy = (policy: v1.SnapshotPolicy) =>
  remove(SNAPSHOT_POLICY, policy, "Only a policy without volumes can be removed.");

export const joinPolicy = (cluster: Cluster, volume: v1.Volume) =>
  prompt({
    title: `Schedule snapshots of ${volume.name}`,
    verb: "Add to policy",
    fields: { policy: field.choice("Policy", field.named(cluster.snapshot_policies)) },
    submit: ({ policy }) => act(SNAPSHOT_POLICY, policy, "add-volume", { volume_id: volume.id }),
  });

export const leavePolicy = (volume: v1.Volume, policy: v1.SnapshotPolicy) =>
  prompt({
    title: `Remove ${volume.name} from ${policy.name}?`,
    verb: "Leave policy",
    danger: true,
    fields: {
      delete_snapshots: field.choice("Snapshots taken by the policy", [
        [false, "Keep them"],
        [true, "Delete them"],
      ]),
    },
    submit: (values) => act(SNAPSHOT_POLICY, policy.id, "remove-volume", { volume_id: volume.id, ...values }),
  });
