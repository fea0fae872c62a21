// SPDX-License-Identifier: MIT
// The labels of a volume or snapshot.
import { update } from "../attributes";
import * as field from "../fields";
import { prompt } from "../forms";
import { VOLUME } from "../resources";
import type * as v1 from "../v1";

interface Label {
  key: string;
  value: string;
}

const pairs = ({ labels }: v1.Volume) => Object.entries(labels).map(([key, value]) => `${key}=${value}`);

export const labelText = (volume: v1.Volume) => pairs(volume).join(", ");

function parseLabels(text: string): Label[] {
  const lines = text.split("\n").filter((line) => line.trim());
  const labels = lines.map((line) => {
    const at = line.indexOf("=");
    return at > 0
      ? { key: line.slice(0, at).trim(), value: line.slice(at + 1).trim() }
      : field.fail(`"${line}" is not KEY=VALUE`);
  });
  const twice = labels.find(({ key }, index) => labels.findIndex((other) => other.key === key) < index);
  return twice ? field.fail(`${twice.key} is given twice`) : labels;
}

/** Sends only the differences, so that labels which a program sets meanwhile survive. */
export const editLabels = (volume: v1.Volume) =>
  prompt({
    title: `Labels of ${volume.name}`,
    verb: "Save",
    text: "Ashlar only stores labels. Programs that manage this volume may depend on theirs.",
    fields: {
      labels: {
        label: "Labels",
        control: "area",
        initial: pairs(volume).join("\n"),
        hint: "One KEY=VALUE on each line.",
        parse: (text) => ({ value: parseLabels(text) }),
      } satisfies field.Field<Label[]>,
    },
    submit: async ({ labels }) => {
      const before = new Map(Object.entries(volume.labels).map(([key, value]) => [key, value.trim()]));
      const changes = new Map<string, string | null>([...before.keys()].map((key) => [key, null]));
      for (const { key, value } of labels) {
        if (before.get(key) === value) changes.delete(key);
        else changes.set(key, value);
      }
      if (changes.size) await update(VOLUME, volume.id, { labels: Object.fromEntries(changes) });
    },
  });
