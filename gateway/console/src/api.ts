// SPDX-License-Identifier: MIT
import { useEffect, useState } from "preact/hooks";

const READ_TIMEOUT_MS = 12_000;
const CHANGE_TIMEOUT_MS = 60_000;
const changes = new EventTarget();

export class ApiError extends Error {
  constructor(
    readonly status: number,
    message: string,
  ) {
    super(message);
  }
}

async function request<T>(path: string, body?: object): Promise<T> {
  const unreachable = () => {
    throw new ApiError(0, `No answer from the gateway${body ? "; the outcome is unknown" : ""}`);
  };
  const response = await fetch(path, {
    method: body ? "POST" : "GET",
    headers: { "X-Ashlar-Request": "1", "Content-Type": "application/json" },
    body: body && JSON.stringify(body),
    signal: AbortSignal.timeout(body ? CHANGE_TIMEOUT_MS : READ_TIMEOUT_MS),
  }).catch(unreachable);
  const value = (await response.json().catch(unreachable)) as T & { message: string };
  if (!response.ok) throw new ApiError(response.status, value.message);
  return value;
}

export interface Outcome {
  note?: string;
}

/** Sends a change, then refreshes everything on screen. */
export async function post(path: string, body: object = {}) {
  try {
    return await request<Outcome>(path, body);
  } finally {
    changes.dispatchEvent(new Event("change"));
  }
}

export const act = (type: string, id: string, action: string, body?: object) =>
  post(`/api/instances/${type}::${id}/action/${action}`, body);

/** Keeps the last good response through errors. Stops at 401 and 403 until the next change, such as a login. */
export function usePoll<T>(path: string, intervalMs: number) {
  const [state, setState] = useState<{ data?: T; error?: ApiError }>({});
  useEffect(() => {
    let timer = 0;
    let latest = 0;
    const poll = () => {
      const round = ++latest;
      const finish = (result: typeof state) => {
        if (round !== latest) return;
        setState((previous) => ({ data: previous.data, ...result }));
        if (result.error?.status !== 401 && result.error?.status !== 403) timer = setTimeout(poll, intervalMs);
      };
      clearTimeout(timer);
      request<T>(path).then(
        (data) => finish({ data }),
        (error: ApiError) => finish({ error }),
      );
    };
    poll();
    changes.addEventListener("change", poll);
    return () => {
      latest++;
      clearTimeout(timer);
      changes.removeEventListener("change", poll);
    };
  }, [path, intervalMs]);
  return state;
}
