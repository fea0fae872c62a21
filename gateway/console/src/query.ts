// SPDX-License-Identifier: MIT
// Polls what is not part of the inventory, and therefore needs an MDM leader.
import { useContext } from "preact/hooks";
import { get, getAll, usePoll, type Query } from "./api";
import { ClusterContext } from "./model";

const POLL_MS = 2500;

export function useLeader<T>(key: unknown, load: () => Promise<T>) {
  const { outage } = useContext(ClusterContext);
  const { data, error } = usePoll(JSON.stringify([key, !outage]), POLL_MS, () =>
    outage ? Promise.reject(new Error("This list needs an MDM leader.")) : load(),
  );
  return { data, error: error?.message };
}

export const useGet = <T>(path: string, query?: Query) => useLeader([path, query], () => get<T>(path, query));
export const useAll = <T>(collection: string, query?: Query) =>
  useLeader([collection, query], () => getAll<T>(collection, query));
