// SPDX-License-Identifier: MIT
// Write-back caches that keep their disks offline. The conditions are those of common/map/media.h.
import { byId, type Cluster } from "./model";
import type * as pb from "./proto";

const DAMAGED = "its table or the metadata in it is damaged";

export interface CacheFailure {
  sds: pb.Sds;
  cache: pb.Cache;
  /** All disks that have failed with the cache. */
  disks: pb.Device[];
  /** Those that wait for the operator to abandon the damaged part of their share. */
  damaged: pb.Device[];
  /** The SSD is missing or does not answer. */
  lost: boolean;
  /** A disk has the only current replica of a PG. */
  needed: boolean;
}

/** Whether the disk has failed for want of its cache, and is itself sound. */
export const lacksCache = ({ state, cache, failure }: pb.Device) =>
  state === "DEVICE_FAILED" && cache?.state === "CACHE_FAILED" && cache.error === failure;

const isDamaged = (disk: pb.Device) => disk.failure.includes(DAMAGED);

export function cacheFailure({ map, states }: Cluster, id?: number): CacheFailure | undefined {
  const disks = map.devices.filter((disk) => disk.cache?.id === id && lacksCache(disk));
  const sds = byId(map.sdss, disks[0]?.sds);
  const cache = sds && byId(sds.caches, id);
  return (
    cache && {
      sds,
      cache,
      disks,
      damaged: disks.filter((disk) => isDamaged(disk) && disk.cache?.abandon !== disk.incarnation),
      lost: !disks.every(isDamaged),
      needed: disks.some((disk) => states.neededDevices.includes(disk.id)),
    }
  );
}
