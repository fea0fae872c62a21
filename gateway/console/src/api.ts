// SPDX-License-Identifier: MIT
// All requests of the console. They go to the native API.
import { useEffect, useState } from "preact/hooks";

const PREFIX = "/ashlar/v1/";
const PAGE_ITEMS = 1000;
const READ_TIMEOUT_MS = 12_000;
const CHANGE_TIMEOUT_MS = 60_000;
const changes = new EventTarget();

export class ApiError extends Error {
  constructor(
    readonly status: number,
    message: string,
    readonly code?: string,
  ) {
    super(message);
  }
}

/** What is undefined is left out. */
export type Query = Record<string, string | number | boolean | undefined>;

function urlOf(path: string, query: Query) {
  const given = Object.entries(query).flatMap(([name, value]) => (value === undefined ? [] : [[name, String(value)]]));
  return PREFIX + path + (given.length ? `?${new URLSearchParams(given).toString()}` : "");
}

async function request<T>(method: string, path: string, query: Query, body?: object, slow = false): Promise<T> {
  const change = method !== "GET";
  const unreachable = () => {
    throw new ApiError(0, `No answer from the gateway${change ? "; the outcome is unknown" : ""}`);
  };
  const response = await fetch(urlOf(path, query), {
    method,
    headers: { "X-Ashlar-Request": "1", "Content-Type": "application/json" },
    body: JSON.stringify(body),
    signal: AbortSignal.timeout(change || slow ? CHANGE_TIMEOUT_MS : READ_TIMEOUT_MS),
  }).catch(unreachable);
  const value = (await response.json().catch(unreachable)) as T & { detail: string; code: string };
  if (!response.ok) throw new ApiError(response.status, value.detail, value.code);
  return value;
}

export const get = <T>(path: string, query: Query = {}) => request<T>("GET", path, query);

/** A read that may take as long as a change. */
export const getSlowly = <T>(path: string, query: Query) => request<T>("GET", path, query, undefined, true);

/** A change that nothing on screen shows. */
export const send = (path: string, body: object) => request<object>("POST", path, {}, body);

/** All pages of a collection. */
export async function getAll<T>(collection: string, query: Query = {}): Promise<T[]> {
  const { items, next } = await get<{ items: T[]; next: string | null }>(collection, { ...query, limit: PAGE_ITEMS });
  return next ? [...items, ...(await getAll<T>(collection, { ...query, after: next }))] : items;
}

export const refresh = () => changes.dispatchEvent(new Event("change"));

/** Sends a change, then refreshes everything on screen. */
async function change<T>(...parameters: Parameters<typeof request>) {
  try {
    return await request<T & { note?: string }>(...parameters);
  } finally {
    refresh();
  }
}

export const post = <T = object>(path: string, body: object = {}) => change<T>("POST", path, {}, body);
export const patch = (path: string, body: object) => change<object>("PATCH", path, {}, body);
export const del = (path: string, query: Query = {}) => change<object>("DELETE", path, query);

/**
 * Calls `load` again after each interval, and at once after a change or when `key` changes. Keeps the last good result
 * through errors. Stops at 401 and 403 until the next change, such as a login.
 */
export function usePoll<T>(key: string, intervalMs: number | ((last?: T) => number), load: (last?: T) => Promise<T>) {
  const [state, setState] = useState<{ key?: string; data?: T; error?: ApiError }>({});
  useEffect(() => {
    let timer = 0;
    let latest = 0;
    let last: T | undefined;
    const poll = () => {
      const round = ++latest;
      const finish = (data?: T, error?: ApiError) => {
        if (round !== latest) return;
        const denied = error?.status === 401 || error?.status === 403;
        last = denied ? undefined : data;
        setState({ key, data: last, error });
        if (!denied) timer = setTimeout(poll, typeof intervalMs === "number" ? intervalMs : intervalMs(last));
      };
      clearTimeout(timer);
      load(last).then(finish, (error: ApiError) => finish(last, error));
    };
    poll();
    changes.addEventListener("change", poll);
    return () => {
      latest++;
      clearTimeout(timer);
      changes.removeEventListener("change", poll);
    };
  }, [key]);
  return state.key === key ? state : {};
}
