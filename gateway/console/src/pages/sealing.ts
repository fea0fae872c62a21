// SPDX-License-Identifier: MIT
import { bytes, capitalize, count } from "../format";
import type * as v1 from "../v1";

const chunks = (number: number | null) => !!number && count(number);

/** The facts of a pool or volume; none unless sealing is in use there. */
export const sealingFacts = (status: v1.Pool | v1.Volume) =>
  status.hot_bytes !== null && {
    Sealing: capitalize(status.sealing ?? "off") + (status.sealing_waiting ? `: ${status.sealing_waiting}` : ""),
    "Hot data": bytes(status.hot_bytes),
    "Sealed data": bytes(status.sealed_bytes ?? 0),
    "Raw size of its shards":
      !!status.sealed_bytes && `${bytes(status.shard_bytes ?? 0)}, ${status.shard_percent ?? 0}%`,
    "Degraded chunks": chunks(status.degraded_chunks),
    "Chunks at risk": count(status.at_risk_chunks ?? 0),
    "Unavailable chunks": chunks(status.unavailable_chunks),
    "Lost chunks": chunks(status.lost_chunks),
  };
