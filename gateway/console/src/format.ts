// SPDX-License-Identifier: MIT
function scaled(value: number, step: number, units: string[]) {
  let unit = 0;
  for (; value >= step && unit < units.length - 1; unit++) value /= step;
  return `${Number(value.toFixed(value < 100 ? 1 : 0))}${units[unit]}`;
}

export const bytes = (value: number) => scaled(value, 1024, [" B", " KiB", " MiB", " GiB", " TiB", " PiB"]);
export const rate = (value: number) => `${bytes(value)}/s`;
export const compact = (value: number) => scaled(value, 1000, ["", "k", "M"]);
export const micros = (value: number) => scaled(value, 1000, [" µs", " ms", " s"]);
export const duration = (seconds: number) => scaled(seconds, 60, [" s", " min", " h"]);
export const count = (value: number) => value.toLocaleString("en-US");
export const capitalize = (text: string) => text.charAt(0).toUpperCase() + text.slice(1);

const calendar = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "medium", hourCycle: "h23" });
export const dateTime = (unixMs: number) => calendar.format(unixMs);
