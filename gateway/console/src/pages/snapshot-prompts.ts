// SPDX-License-Identifier: MIT
import { command, toggle } from "../api";
import { convert, creation, editor, settings, update, type Style, type Styles } from "../attributes";
import * as field from "../fields";
import { dateTime, listed, plural } from "../format";
import { prompt } from "../forms";
import { isSnapshot, mappingsOf, nowMs, type Cluster } from "../model";
import type * as pb from "../proto";
import { SNAPSHOT_POLICY, VOLUME } from "../resources";
import { confirm, volumePicker } from "./common-prompts";
import { retention } from "./volume-prompts";

const WEEKDAYS = ["", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday"];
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

function secureFor(cluster: Cluster, label: string, zero: string): field.Field<number> {
  const period = field.protection(label, { zero, hint: "Until then nobody can delete or change it." });
  const parse = async (text: string) => {
    const { value, preview } = await period.parse(text);
    const end = dateTime(nowMs(cluster) + value * 1000);
    return { value, preview: value ? `${preview}: until ${end}. This cannot be shortened.` : "" };
  };
  return { ...period, parse };
}

export const snapshot = (cluster: Cluster, volume: pb.Volume) =>
  prompt({
    title: `Snapshot of ${volume.name}`,
    verb: "Take snapshot",
    fields: {
      name: field.name("Name", { empty: "Automatic" }),
      read_only: access(),
      secure_s: secureFor(cluster, "Secure for", "Not secure"),
    },
    submit: ({ name, ...values }) => command({ snapshot: { defs: [{ volume: volume.id, name }], ...values } }),
  });

export const snapshotGroup = (cluster: Cluster) =>
  prompt({
    title: "Snapshot a consistency group",
    verb: "Take snapshots",
    text: "All volumes are captured at the same instant.",
    fields: {
      volumes: volumePicker(cluster),
      read_only: access(),
      secure_s: secureFor(cluster, "Secure for", "Not secure"),
    },
    submit: ({ volumes, ...values }) =>
      command({ snapshot: { defs: volumes.map((volume) => ({ volume })), ...values } }),
  });

/** Sends one command, so that a secure period does not forbid the other changes. */
export const protect = (cluster: Cluster, volume: pb.Volume) =>
  editor(VOLUME, volume.id, VOLUME.dialogs.protect, {
    title: `Protect ${volume.name}`,
    styles: { locked: { wrap: (input) => field.onlyIf(volume.policy > 0, input) } },
    more: { secure_s: secureFor(cluster, "Secure from now for", "Unchanged") },
    send: (_, __, changed) => {
      const { read_only, locked, secure_s } = changed as { read_only?: boolean; locked?: boolean; secure_s?: number };
      return command({
        snapshot_set: { volume: volume.id, read_only: toggle(read_only), locked: toggle(locked), secure_s },
      });
    },
  });

export const clone = (source: pb.Volume) =>
  prompt({
    title: `Clone ${source.name}`,
    verb: "Clone",
    fields: { name: field.name("Name of the new volume") },
    submit: ({ name }) => command({ snapshot: { defs: [{ volume: source.id, name }], clone: true } }),
  });

export const revert = (cluster: Cluster, volume: pb.Volume, source: pb.Volume) =>
  prompt({
    title: `Revert ${volume.name}?`,
    verb: "Revert",
    danger: true,
    text: `Its current data will be replaced by that of ${source.name}, created
      ${dateTime(source.created_unix_s * 1000)}. ${retention(cluster, volume).replace(/^It /, "The current data ")}`,
    fields: { confirmation: field.confirmation("volume", volume.name) },
    submit: () => command({ revert: { volume: volume.id, source: source.id } }),
  });

export function removeGroup(cluster: Cluster, volume: pb.Volume, members: pb.Volume[]) {
  const names = members.map(({ name }) => name);
  return prompt({
    title: `Delete ${plural(members.length, members.every(isSnapshot) ? "snapshot" : "volume")}?`,
    verb: "Delete group",
    danger: true,
    text: `This deletes ${listed(names, 10)}. ${retention(cluster, volume)}`,
    fields: { confirmation: field.text(`Type ${volume.name} to confirm`, {}, field.matches(volume.name)) },
    submit: () => command({ volume_delete: { group: volume.group } }),
  });
}

/** "02:00" or "Sun 02:00"; empty without a schedule. */
export function timeOfDay(schedule?: pb.Schedule | null) {
  const time = new Date((schedule?.at_s ?? 0) * 1000).toISOString().slice(11, 16);
  return schedule ? `${WEEKDAYS[schedule.weekday]?.slice(0, 3)} ${time}`.trim() : "";
}

function readTimeOfDay(text: string) {
  const [, day = "", hour, minute] = /^(?:([a-z]{3,})[ ,]+)?([01]?\d|2[0-3]):([0-5]\d)$/i.exec(text) ?? [];
  const weekday = WEEKDAYS.findIndex((each) => each.toLowerCase().startsWith(day.toLowerCase()));
  if (!hour || weekday < 0) field.fail("Give a time of day, such as 02:00 or Sun 23:30");
  return {
    weekday: WEEKDAYS[weekday]?.slice(0, 3).toLowerCase() || null,
    at_seconds: Number(hour) * 3600 + Number(minute) * 60,
  };
}

function scheduleParts(schedule?: pb.Schedule | null): Style["parts"] {
  const zone = schedule?.zone ?? Intl.DateTimeFormat().resolvedOptions().timeZone;
  return {
    fields: {
      at: field.text("Time of day", { current: timeOfDay(schedule), empty: "Any" }, readTimeOfDay),
      zone: field.when(
        (texts) => !!texts.at?.trim(),
        convert(field.zone("Time zone", zone), (read) => read.zone),
      ),
    },
    value: ({ at, zone }) => (at ? { ...readTimeOfDay(at as string), zone } : null),
  };
}

const policyStyles = (policy?: pb.SnapshotPolicy): Styles => ({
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
function expiring(cluster: Cluster, policy: pb.SnapshotPolicy, keep: number[]) {
  const lifetime = (seq: number) => keep.reduce((stride, level) => (seq % stride ? stride : stride * level), 1);
  return cluster.map.volumes.filter(
    (each) =>
      each.policy === policy.id &&
      !(each.locked || each.secure_until_unix_s || mappingsOf(cluster, each).length) &&
      policy.published - each.policy_seq > lifetime(each.policy_seq),
  ).length;
}

export function editPolicy(cluster: Cluster, policy: pb.SnapshotPolicy) {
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

export function pausePolicy({ id, name, paused }: pb.SnapshotPolicy) {
  const verb = paused ? "Resume" : "Pause";
  const text = paused
    ? "The next snapshot is taken at the next interval."
    : "No snapshots are taken until it is resumed.";
  return confirm(`${verb} ${name}?`, verb, text, {
    snapshot_policy: { action: "SNAPSHOT_POLICY_SET", policy: id, paused: toggle(!paused) },
  });
}

export const removePolicy = ({ id, name }: pb.SnapshotPolicy) =>
  confirm(
    `Remove ${name}?`,
    "Remove",
    "Only a policy without volumes can be removed.",
    { snapshot_policy: { action: "SNAPSHOT_POLICY_DELETE", policy: id } },
    true,
  );

export const joinPolicy = (cluster: Cluster, volume: pb.Volume) =>
  prompt({
    title: `Schedule snapshots of ${volume.name}`,
    verb: "Add to policy",
    fields: { policy: field.choice("Policy", field.named(cluster.map.snapshot_policies)) },
    submit: (values) =>
      command({ snapshot_policy: { action: "SNAPSHOT_POLICY_ADD_VOLUME", volume: volume.id, ...values } }),
  });

export const leavePolicy = (volume: pb.Volume, policy: pb.SnapshotPolicy) =>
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
    submit: (values) =>
      command({
        snapshot_policy: { action: "SNAPSHOT_POLICY_REMOVE_VOLUME", policy: policy.id, volume: volume.id, ...values },
      }),
  });
