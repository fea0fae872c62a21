// SPDX-License-Identifier: MIT
// Write-back caches that keep their devices offline.
import { byId, type Cluster, type Id } from "./model";
import type * as v1 from "./v1";

export interface CacheFailure {
  sds: v1.Sds;
  cache: v1.Cache;
  /** All devices that have failed with the cache. */
  devices: v1.Device[];
  /** Those that wait for the operator to abandon the damaged part of their share. */
  damaged: v1.Device[];
  /** The SSD is missing or does not answer. */
  lost: boolean;
  /** A device has the only current replica of a PG. */
  needed: boolean;
}

export function cacheFailure(cluster: Cluster, id: Id | null): CacheFailure | undefined {
  const devices = cluster.devices.filter((device) => device.cache_id === id && device.cache_failure);
  const sds = byId(cluster.sdss, devices[0]?.sds_id);
  const cache = byId(cluster.caches, id);
  if (!sds || !cache) return undefined;
  return {
    sds,
    cache,
    devices,
    damaged: devices.filter((device) => device.cache_failure === "damaged"),
    lost: devices.some((device) => device.cache_failure === "lost"),
    needed: devices.some((device) => device.needed),
  };
}
