// SPDX-License-Identifier: MIT
import { useContext } from "preact/hooks";
import { query, rest, usePoll, type Draft } from "./api";
import { ClusterContext, type Cluster } from "./model";
import type * as pb from "./proto";

function useLeader<T>(cluster: Cluster, key: unknown, load: () => Promise<T>) {
  const { data, error } = usePoll(JSON.stringify([key, !cluster.outage]), 2500, () =>
    cluster.outage ? Promise.reject(new Error("This list needs an MDM leader.")) : load(),
  );
  return { data, error: error?.message };
}

/** Polls something that is not part of the cluster state, and that only the MDM leader is asked for. */
export const useQuery = (cluster: Cluster, request: Draft<pb.Request>) =>
  useLeader(cluster, request, () => query(request));

/** The same through the native API. */
export const useRest = <T>(path: string) => useLeader(useContext(ClusterContext), path, () => rest<T>(path));
