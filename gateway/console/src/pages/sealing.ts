// SPDX-License-Identifier: MIT
import { bytes, capitalize, count } from "../format";
import type * as pb from "../proto";

const chunks = (number: number) => number > 0 && count(number);

/** The facts of a pool or volume; none unless sealing is in use there. */
export const sealingFacts = (status: pb.SealStatus | null | undefined) =>
  status && {
    Sealing: capitalize(status.state) + (status.waiting && `: ${status.waiting}`),
    "Hot data": bytes(status.hot_bytes),
    "Sealed data": bytes(status.sealed_bytes),
    "Raw size of its shards": status.sealed_bytes > 0 && `${bytes(status.shard_bytes)}, ${status.raw_percent}%`,
    "Degraded chunks": chunks(status.degraded_chunks),
    "Chunks at risk": count(status.at_risk_chunks),
    "Unavailable chunks": chunks(status.unavailable_chunks),
    "Lost chunks": chunks(status.lost_chunks),
  };
