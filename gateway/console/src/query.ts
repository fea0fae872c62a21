// SPDX-License-Identifier: MIT
import { query, usePoll, type Draft } from "./api";
import type { Cluster } from "./model";
import type * as pb from "./proto";

/** Polls something that is not part of the cluster state, and that only the MDM leader is asked for. */
export function useQuery(cluster: Cluster, request: Draft<pb.Request>) {
  const { data, error } = usePoll(JSON.stringify([request, !cluster.outage]), 2500, () =>
    cluster.outage ? Promise.reject(new Error("This list needs an MDM leader.")) : query(request),
  );
  return { data, error: error?.message };
}
