// SPDX-License-Identifier: MIT
// Responses of the /ashlar endpoints; see gateway/http/overview.c.

export interface Named {
  id: string;
  name: string;
}

export interface Rate {
  iops: number;
  bytes: number;
  meanUs: number;
  p99Us: number;
}

export interface Io {
  read: Rate;
  write: Rate;
}

export interface Capacity {
  raw: number;
  spare: number;
  usable: number;
  used: number;
  free: number;
  provisioned: number;
}

export interface Policy {
  policy: string;
  numOfConcurrentIosPerDevice: number | null;
  bwLimitPerDeviceInKbps: number | null;
  appIopsPerDeviceThreshold: number | null;
  appBwPerDeviceThresholdInKbps: number | null;
  quietPeriodInMsec: number | null;
  maxP99InUsec?: number;
  minBwPerDeviceInKbps?: number;
}

export interface Pool extends Named, Io {
  domain: string;
  sparePercent: number;
  capacity: Capacity | null;
  rebuild: Policy;
  rebalance: Policy;
}

export interface Sds extends Named, Io {
  domain: string;
  faultSet: string | null;
  address: string;
  state: string;
}

export interface Device extends Named, Io {
  sds: string;
  pool: string;
  path: string;
  state: string;
  capacity: number;
  used: number | null;
  recentErrors: number;
}

export interface Sdc extends Named, Io {
  connected: boolean;
  address: string;
  guid: string;
}

export interface Mapping {
  sdcId: string;
  sdcName: string;
  accessMode: string;
  limitIops: number;
  limitBwInMbps: number;
}

export interface Volume extends Named, Io {
  pool: string;
  size: number;
  allocated: number;
  type: "thin" | "thick" | "snapshot" | "clone";
  created: number;
  parent: string | null;
  group: string | null;
  sourcePolicy: string | null;
  readOnly: boolean;
  mappings: Mapping[] | null;
}

export interface SnapshotPolicy extends Named {
  snapshotPolicyState: "Active" | "Paused";
  cadenceInSec: number;
  autoSnapshotCreationCadenceInMin: number;
  numOfRetainedSnapshotsPerLevel: number[];
  numOfSourceVolumes: number;
  numOfAutoSnapshots: number;
  lastAutoSnapshotCreationFailureReason: string;
}

export interface AuditRecord {
  unixMs: number;
  actor: string;
  source: string;
  via: string;
  action: string;
  detail: string;
  denied: boolean;
}

export interface Work {
  pool: string | null;
  kind: string;
  subject: string;
  pgsDone: number;
  pgsLeft: number;
  pgsWaiting: number;
  bytesLeft: number;
  bytesPerSecond: number;
  secondsLeft: number;
}

export interface ClusterEvent {
  seq: number;
  unixMs: number;
  severity: string;
  code: string;
  object: string;
  message: string;
}

export interface Overview extends Named, Io {
  user: string;
  role: string;
  clusterUser: boolean;
  health: "ok" | "degraded" | "failed";
  reasons: { code: string; severity: string; message: string }[];
  capacity: Capacity | null;
  pgs: number;
  degradedPgs: number;
  failedPgs: number;
  volumes: number;
  work: Work[];
  mdms: { name: string; address: string; state: string }[];
  domains: Named[];
  faultSets: Named[];
  pools: Pool[];
  sdss: Sds[];
  devices: Device[];
  sdcs: Sdc[];
}

/** What the charts keep of each overview. */
export type Sample = Pick<Overview, "read" | "write" | "pools" | "work"> & { time: number };

export interface PageProps {
  cluster: Overview;
  history: Sample[];
  id?: string;
}

const ROLES = {
  frontend: ["FrontendConfig", "Configure", "Administrator", "SuperUser"],
  backend: ["BackendConfig", "Configure", "Administrator", "SuperUser"],
  audit: ["Administrator", "Security", "SuperUser"],
};

/** Only hides controls; the MDM decides. */
export const may = (cluster: Overview, right: keyof typeof ROLES) => ROLES[right].includes(cluster.role);
export const nameOf = (list: Named[], id: string | null) => list.find((item) => item.id === id)?.name ?? "";
export const iops = (io: Io) => io.read.iops + io.write.iops;
export const bandwidth = (io: Io) => io.read.bytes + io.write.bytes;
export const latency = (io: Io) => (io.read.meanUs * io.read.iops + io.write.meanUs * io.write.iops) / (iops(io) || 1);

/** Pool names are unique only within a protection domain. */
export const poolLabel = (cluster: Overview, pool: Pool) =>
  cluster.domains.length > 1 ? `${nameOf(cluster.domains, pool.domain)} / ${pool.name}` : pool.name;
