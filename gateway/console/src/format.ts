// SPDX-License-Identifier: MIT
const SIZE_UNITS = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
const TIME_UNITS: [unit: string, seconds: number][] = [
  ["d", 86400],
  ["h", 3600],
  ["min", 60],
  ["s", 1],
];

export const WEEKDAYS = {
  mon: "Monday",
  tue: "Tuesday",
  wed: "Wednesday",
  thu: "Thursday",
  fri: "Friday",
  sat: "Saturday",
  sun: "Sunday",
};

function scaled(value: number, step: number, units: string[]) {
  let unit = 0;
  for (; value >= step && unit < units.length - 1; unit++) value /= step;
  return `${Number(value.toFixed(value < 100 ? 1 : 0))}${units[unit]}`;
}

/** Rounded down to a tenth, as the CLI does. */
export function bytes(value: number) {
  let unit = 0;
  for (; value >= 1024 && unit < SIZE_UNITS.length - 1; unit++) value /= 1024;
  return `${Math.floor(value * (unit ? 10 : 1)) / (unit ? 10 : 1)} ${SIZE_UNITS[unit]}`;
}

/** These three lose nothing, so a field can show a setting and read it back. */
export function exactBytes(value: number) {
  let unit = 0;
  for (; value && value % 1024 === 0 && unit < SIZE_UNITS.length - 1; unit++) value /= 1024;
  return `${value} ${SIZE_UNITS[unit]}`;
}

export const exactRate = (value: number) =>
  value % 2 ** 20 && value % 125_000 === 0 ? `${value / 125_000} Mbit/s` : `${exactBytes(value)}/s`;

export function exactDuration(seconds: number) {
  if (!Number.isInteger(seconds) || !seconds) return `${seconds} s`;
  const parts = TIME_UNITS.map(([unit, size], index) => {
    const amount = Math.floor((seconds % (TIME_UNITS[index - 1]?.[1] ?? Infinity)) / size);
    return amount ? `${amount} ${unit}` : "";
  });
  return parts.filter(Boolean).join(" ");
}

export const rate = (value: number) => `${bytes(value)}/s`;
export const compact = (value: number) => scaled(value, 1000, ["", "k", "M"]);
export const micros = (value: number) => scaled(value, 1000, [" µs", " ms", " s"]);
export const count = (value: number) => value.toLocaleString("en-US");
export const plural = (amount: number, noun: string) => `${count(amount)} ${noun}${amount === 1 ? "" : "s"}`;
export const capitalize = (text: string) => text.charAt(0).toUpperCase() + text.slice(1);
export const yesNo = (value: boolean) => (value ? "Yes" : "No");

export const duration = (seconds: number) =>
  seconds < 2 * 86400 ? scaled(seconds, 60, [" s", " min", " h"]) : plural(Math.round(seconds / 86400), "day");

export const millis = (ms: number) => (ms < 1000 ? `${ms} ms` : duration(ms / 1000));

/** "a, b, c and 4 more" */
export function listed(names: string[], most = 3) {
  const shown = names.length > most + 1 ? [...names.slice(0, most), `${count(names.length - most)} more`] : names;
  return shown.length > 1 ? `${shown.slice(0, -1).join(", ")} and ${shown.at(-1)}` : shown.join("");
}

const calendar = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "medium", hourCycle: "h23" });
export const dateTime = (unixMs: number) => (unixMs < 8.64e15 ? calendar.format(unixMs) : "never");
