// SPDX-License-Identifier: MIT
// The members of the native API's objects that the console uses. test_console_api.py compares them with the OpenAPI
// document, in which an interface has the same name unless its comment gives another.
import type { Session, Tenant } from "./v1-access";
import type { Class, DrillGuarantees } from "./v1-classes";
import type { Server } from "./v1-servers";

export type * from "./v1-access";
export type * from "./v1-classes";
export type * from "./v1-servers";

/** SystemInventoryResult */
export interface Inventory {
  version: number;
  cursor: string;
  unchanged_ids: string[] | null;
  outage: Outage | null;
  cluster_unix_ms: number | null;
  security_mode: "open" | "permissive" | "enforced";
  session: Session;
  system: System;
  status: Status;
  alerts: Alert[];
  mdms: Mdm[];
  protection_domains: ProtectionDomain[];
  fault_sets: FaultSet[];
  servers: Server[];
  sdss: Sds[];
  devices: Device[];
  caches: Cache[];
  pools: Pool[];
  tenants: Tenant[];
  classes: Class[];
  sdcs: Sdc[];
  snapshot_policies: SnapshotPolicy[];
  backup_targets: BackupTarget[];
  migrations: Migration[];
  peers: Peer[];
  replication_groups: ReplicationGroup[];
  replication_daemons: ReplicationDaemon[];
  drill_schedules: DrillSchedule[];
  drills: Drill[];
  volumes: Volume[] | null;
  deleted_volumes: DeletedVolume[] | null;
  mappings: Mapping[] | null;
  work: Work[];
  io_rates: IoRates[];
  forecasts: Forecast[];
}

export interface Outage {
  age_seconds: number | null;
  mdms: MdmProbe[];
}

export interface MdmProbe {
  mdm_id: string;
  state: string;
  error: string | null;
}

export interface System {
  id: string;
  name: string;
  alert_high_percent: number;
  alert_critical_percent: number;
  uuid: string;
  rdma_traffic_class: number;
  tcp_dscp: number;
  features: string[];
}

export interface Status {
  id: string;
  health: "ok" | "degraded" | "failed";
  pgs: number;
  degraded_pgs: number;
  failed_pgs: number;
  degraded_chunks: number;
  unavailable_chunks: number;
  raw_bytes: number;
  usable_bytes: number;
  provisioned_bytes: number;
  used_bytes: number | null;
  free_bytes: number | null;
  drill_id: string | null;
}

export interface Alert {
  id: string;
  key: string;
  severity: "critical" | "degraded" | "warning";
  title: string;
  next_step: string | null;
  acknowledged_by: string | null;
  reasons: AlertReason[];
  pool_ids: string[];
  failed_device_ids: string[];
  failed_cache_id: string | null;
  drill_id: string | null;
}

export interface AlertReason {
  code: string;
  severity: "warning" | "degraded" | "failed";
  role: "cause" | "part" | "effect";
  object: string | null;
  object_id: string | null;
  message: string;
}

export interface Mdm {
  id: string;
  name: string;
  role: "manager" | "tie-breaker";
  client_address: string;
  raft_address: string;
  site: string | null;
  state: "leader" | "follower" | "tie-breaker" | "joining" | "unreachable" | "unknown" | null;
  reachable: boolean | null;
  join_blocked_by: string | null;
}

export interface ProtectionDomain {
  id: string;
  name: string;
}

export interface FaultSet {
  id: string;
  name: string;
  protection_domain_id: string;
  site: string | null;
  sds_ids: string[];
  last_drill_id: string | null;
  last_drill_verdict: "passed" | "failed" | "aborted" | null;
  last_drill_unix_s: number | null;
}

export interface Sds {
  id: string;
  name: string;
  protection_domain_id: string;
  fault_set_id: string | null;
  address: string;
  ram_cache_bytes: number;
  state: "never-seen" | "up" | "down" | "removing";
  maintenance: "none" | "instant" | "protected" | "ending";
  up: boolean;
  ram_cache_statistics: CacheStatistics | null;
}

export interface CacheStatistics {
  capacity_bytes: number;
  used_bytes: number;
  dirty_bytes: number;
  bad_blocks: number;
  kept_bytes: number;
  hit_percent: number | null;
}

export interface Device {
  id: string;
  name: string;
  sds_id: string;
  pool_id: string;
  path: string;
  media: "auto" | "ssd" | "hdd";
  protection_domain_id: string;
  state: "adding" | "up" | "down" | "failed" | "removing";
  eviction: string | null;
  small_overlays: number | null;
  shared_extents: number | null;
  sideline: "active" | "trial" | "probation" | null;
  sideline_cause: "device" | "cache" | "sds" | null;
  sideline_times: number | null;
  sideline_trial_unix_s: number | null;
  failure: string | null;
  failed_unix_s: number | null;
  model: string | null;
  serial: string | null;
  detected_media: "ssd" | "hdd" | null;
  effective_media: "ssd" | "hdd" | null;
  encrypted: boolean | null;
  write_back: boolean;
  capacity_bytes: number;
  cache_id: string | null;
  cache_statistics: CacheStatistics | null;
  used_bytes: number | null;
  pgs: number | null;
  primaries: number | null;
  errors: number | null;
  checksum_errors: number | null;
  medium_errors: number | null;
  write_errors: number | null;
  timeouts: number | null;
  recent_errors: number | null;
  repaired_blocks: number | null;
  bad_blocks: number | null;
  base_state: "adding" | "up" | "down" | "failed" | "removing";
  needed: boolean;
  cache_failure: "lost" | "damaged" | "salvaging" | null;
  ram_cache_statistics: CacheStatistics | null;
  disk_warning: "worn" | "bad-sectors" | "failing" | null;
  disk_detail: string | null;
}

export interface Cache {
  id: string;
  sds_id: string;
  path: string;
  mode: "read" | "write-back" | null;
  device_ids: string[];
  shares: number;
  automatic: boolean;
  state: "unused" | "active" | "offline" | "pending" | "draining" | "removing" | "failed";
  error: string | null;
  encrypted: boolean;
  size_bytes: number | null;
  statistics: CacheStatistics | null;
}

export interface Pool {
  id: string;
  name: string;
  protection_domain_id: string;
  pgs: number;
  auto_pgs: boolean;
  spare_percent: number;
  auto_spare: boolean;
  replicas: number;
  sites: string[];
  preferred_site: string | null;
  media: "auto" | "ssd" | "hdd";
  require_encryption: boolean;
  ram_cache: boolean;
  read_from: "primary" | "nearest";
  zero_padding: boolean;
  rebuild_grace_ms: number;
  max_errors_per_hour: number;
  slow_times: number;
  slow_seconds: number;
  sideline: "replicas" | "primaries" | "off";
  sideline_retry_seconds: number;
  undelete_retention_seconds: number;
  overprovision: number;
  default_class_id: string | null;
  guarantee_iops: number;
  reserved_iops: number | null;
  compression: "off" | "zstd";
  compression_level: number;
  erasure_code: string | null;
  shards_per_fault_set: number;
  cold_pool_id: string | null;
  seal_after_seconds: number;
  seal_memory_bytes: number;
  auto_seal_memory: boolean;
  rebuild: Policy;
  rebalance: Policy;
  scrub_interval_seconds: number;
  scrub_bandwidth_bytes: number;
  scrub_paused: boolean;
  alert_high_percent: number;
  alert_critical_percent: number;
  raw_bytes: number | null;
  spare_bytes: number | null;
  spare_spent_bytes: number | null;
  usable_bytes: number | null;
  provisioned_bytes: number | null;
  used_bytes: number | null;
  data_bytes: number | null;
  snapshot_bytes: number | null;
  sealable_bytes: number | null;
  dead_shard_bytes: number | null;
  reclaimable_bytes: number | null;
  fits_bytes: number | null;
  reserved_thick_bytes: number | null;
  reserved_migration_bytes: number | null;
  free_bytes: number | null;
  full: boolean | null;
  degraded_pgs: number | null;
  failed_pgs: number | null;
  maintenance_pgs: number | null;
  pg_goal: number | null;
  pg_goal_waiting: string | null;
  state: "blocked" | "full" | "degraded" | "maintenance" | "waiting" | "healthy";
  rebuild_starts_in_seconds: number | null;
  sealing_waiting: string | null;
  sealing: "off" | "on" | "unsealing" | null;
  hot_bytes: number | null;
  sealed_bytes: number | null;
  shard_bytes: number | null;
  shard_percent: number | null;
  degraded_chunks: number | null;
  at_risk_chunks: number | null;
  unavailable_chunks: number | null;
  lost_chunks: number | null;
  survives: string | null;
  scrub_window: string | null;
  seal_window: string | null;
  window_zone: string | null;
  scrub_window_open: boolean;
  seal_window_open: boolean;
}

/** PoolEstimateResult */
export interface Estimate {
  estimate: number;
  done: boolean;
  waiting: string | null;
  written_bytes: number;
  current_bytes: number;
  predicted_bytes: number;
  current_fits_bytes: number;
  predicted_fits_bytes: number;
  predicted_spare_percent: number;
  margin_bytes: number;
  shard_bytes: number;
  mirrored_bytes: number;
  exempt_bytes: number;
  chunks: number;
  sampled_chunks: number;
  notes: string[];
}

export interface Policy {
  policy: "unlimited" | "limit-concurrent" | "favor-app" | "dynamic" | "latency-target" | "share";
  concurrent: number | null;
  bandwidth_bytes: number | null;
  app_iops: number | null;
  app_bandwidth_bytes: number | null;
  quiet_ms: number | null;
  max_p99_us: number | null;
  min_bandwidth_bytes: number | null;
  max_concurrent: number | null;
  share_percent: number | null;
}

export interface Sdc {
  id: string;
  tenant_id: string | null;
  common: boolean;
  name: string;
  guid: string;
  address: string | null;
  site: string | null;
  plaintext_allowed: boolean;
  connected_from: string[];
}

export interface BackupTarget {
  id: string;
  name: string;
  repository: string;
  state: "pending" | "ready" | "damaged" | "failing";
  error: string | null;
  progress: BackupProgress | null;
  backup_count: number;
  damaged_backups: string[];
  missing_backups: string[];
  used_bytes: number;
  reclaimable_bytes: number;
  checked_unix_s: number | null;
}

export interface BackupProgress {
  work: "setup" | "expiry" | "verification" | "check" | "pruning" | "backup";
  done_bytes: number;
  size_bytes: number;
}

export interface SnapshotPolicy {
  id: string;
  tenant_id: string | null;
  name: string;
  every_seconds: number;
  keep: number[];
  schedule: Schedule | null;
  paused: boolean;
  read_only: boolean;
  secure: boolean;
  backup_target_id: string | null;
  backup_keep: number[];
  volume_ids: string[];
  next_unix_s: number | null;
  rounds: number;
  failures: number;
  last_error: string | null;
}

export interface Schedule {
  at_seconds: number;
  weekday: "mon" | "tue" | "wed" | "thu" | "fri" | "sat" | "sun" | null;
  zone: string;
}

export interface Migration {
  id: string;
  vtree_id: string;
  source_pool_id: string;
  target_pool_id: string;
  state: "queued" | "running" | "paused" | "cancelling" | "finishing";
  waiting: string | null;
  done_percent: number;
  left_bytes: number;
  bytes_per_s: number;
  seconds_left: number | null;
}

export interface Peer {
  id: string;
  name: string;
  bandwidth_limit_bytes_per_s: number | null;
  addresses: string[];
  state: "pairing" | "connected" | "unreachable";
  error: string | null;
  rtt_us: number | null;
  pools: string[];
  group_count: number;
}

export interface ReplicationGroup {
  id: string;
  name: string;
  peer_id: string;
  members: Member[];
  rpo_seconds: number;
  keep: number;
  peer_pool_name: string | null;
  verify_interval_seconds: number | null;
  role: "source" | "target";
  state:
    "empty" | "initializing" | "replicating" | "paused" | "stalled" | "failover" | "failback" | "conflict" | "blocked";
  phase: string | null;
  error: string | null;
  damage: string | null;
  paused: boolean;
  queued: boolean;
  full_copy_requested: boolean;
  lag_ms: number;
  rpo_violated: boolean;
  point: number | null;
  transferring: boolean;
  transfer: Transfer | null;
  cycles: number;
  total_bytes: number;
  last_cycle_bytes: number;
  last_cycle_ms: number;
  verification: Verification | null;
  verify_done_bytes: number;
  verify_size_bytes: number;
  verify_error: string | null;
  verified: Verification | null;
  oversized_volume_ids: string[];
  unprotected_volume_ids: string[];
  test_volume_ids: string[];
  diverged_snapshot_ids: string[];
}

export interface Member {
  volume_id: string;
}

export interface Transfer {
  done_bytes: number;
  size_bytes: number;
}

export interface Verification {
  number: number;
  started_unix_ms: number | null;
  finished_unix_ms: number | null;
  compared_bytes: number;
  differing_bytes: number;
  unreadable_bytes: number;
}

export interface ReplicationDaemon {
  id: string;
  name: string;
  address: string;
  state: "standby" | "active";
}

export interface DrillSchedule {
  id: string;
  name: string;
  weekday: "mon" | "tue" | "wed" | "thu" | "fri" | "sat" | "sun";
  at_seconds: number;
  zone: string;
  week_of_month: number | null;
  window_seconds: number;
  protection_domain_id: string | null;
  outage_seconds: number | null;
  max_stall_ms: number;
  paused: boolean;
  created_by: string;
  next_unix_s: number | null;
  next_fault_set_id: string | null;
  last_drill_id: string | null;
  skipped: string | null;
}

export interface Drill {
  id: string;
  kind: "sds" | "sds-stuck" | "fault-set" | "device" | "mdm" | "network" | "site";
  target_id: string | null;
  target_name: string;
  builtin: boolean;
  state: "baseline" | "outage" | "recovering" | "verifying" | "passed" | "failed" | "aborted";
  started_by: string;
  started_unix_ms: number;
  elapsed_ms: number;
  outage_seconds: number | null;
  deadline_seconds: number | null;
  max_stall_ms: number;
  rebuildable: boolean;
  no_redundancy: boolean;
  abort_reason: string | null;
  problems: string[];
  stall_ms: number;
  degraded_ms: number;
  unavailable_ms: number;
  guarantees: DrillGuarantees | null;
  degraded_pgs: number;
  rebuild_ms: number | null;
  rebuild_bytes: number;
  copied_bytes: number;
  targets: DrillTarget[];
  phases: DrillPhase[];
  prediction: DrillPrediction | null;
  load: DrillLoad | null;
}

export interface DrillTarget {
  sds_id: string;
  device_id: string | null;
}

export interface DrillPhase {
  phase: "baseline" | "failover" | "degraded" | "rebuild" | "rebuilt" | "rejoin" | "resync" | "recovered";
  begin_ms: number;
  duration_ms: number;
  copied_bytes: number;
  apps: DrillIo | null;
  load: DrillIo | null;
}

export interface DrillIo {
  ops: number;
  errors: number;
  iops: number;
  p99_us: number | null;
  stall_ms: number;
}

export interface DrillPrediction {
  rebuild_ms: number;
  rebuild_bytes: number;
  complete: boolean;
  app_throughput_percent: number | null;
  bottleneck: string;
  basis: string;
}

export interface DrillLoad {
  workload: string | null;
  ops: number;
  errors: number;
  wrong_sectors: number;
  verified_bytes: number;
}

export interface Volume {
  id: string;
  class_id: string | null;
  min_iops: number | null;
  guarantee: "held" | "missed" | "unsupported" | null;
  throttled_percent: number | null;
  tenant_id: string | null;
  name: string;
  state: "blocked" | "damaged" | "pool-full" | "degraded" | "migrating" | "available";
  pool_id: string;
  size_bytes: number;
  thick: boolean;
  labels: Record<string, string>;
  serial: string | null;
  seal: boolean;
  type: "volume" | "snapshot" | "clone";
  parent_id: string | null;
  vtree_id: string;
  consistency_group_id: string | null;
  read_only: boolean;
  locked: boolean;
  secure_until_unix_s: number | null;
  snapshot_policy_id: string | null;
  backup_state: "pending" | "ok" | "overdue" | "incomplete" | "damaged" | "failed" | null;
  last_backup_unix_s: number | null;
  created_by_policy_id: string | null;
  publication_protocol: "iscsi" | "nvme-tcp" | null;
  replication_group_id: string | null;
  created_unix_s: number;
  allocated_bytes: number | null;
  exclusive_bytes: number | null;
  sealing_waiting: string | null;
  policy_round: number;
  incomplete: boolean;
  lineage_id: string | null;
  sealing: "off" | "on" | "unsealing" | "requested" | "thick" | null;
  hot_bytes: number | null;
  sealed_bytes: number | null;
  shard_bytes: number | null;
  shard_percent: number | null;
  degraded_chunks: number | null;
  at_risk_chunks: number | null;
  unavailable_chunks: number | null;
  lost_chunks: number | null;
}

export interface DeletedVolume {
  id: string;
  name: string;
  pool_id: string;
  size_bytes: number;
  type: "volume" | "snapshot" | "clone";
  thick: boolean;
  labels: Record<string, string>;
  retained_until_unix_s: number;
}

export interface Mapping {
  id: string;
  volume_id: string;
  sdc_id: string;
  read_only: boolean;
  shared: boolean;
  probe: boolean;
  iops_limit: number | null;
  bandwidth_limit_bytes: number | null;
  iops_per_gib: number | null;
  bandwidth_per_gib_bytes: number | null;
}

export interface Work {
  kind: string;
  pool_id: string | null;
  object: string | null;
  pgs_done: number;
  pgs_left: number;
  pgs_waiting: number;
  chunks_left: number;
  done_bytes: number;
  left_bytes: number | null;
  bytes_per_s: number;
  seconds_left: number | null;
}

export interface IoRates {
  id: string;
  name: string;
  iops: number;
  read_iops: number;
  write_iops: number;
  read_bytes_per_s: number;
  write_bytes_per_s: number;
  mean_latency_us: number;
  p99_latency_us: number;
  host_read_iops: number;
  site_read_iops: number;
  trim_bytes_per_s: number;
  disk_time_percent: number | null;
  rebuild_time_percent: number | null;
  background_time_percent: number | null;
}

export interface Forecast {
  pool_id: string;
  growth_bytes_per_s: number;
  basis_seconds: number;
}

/** SystemHistoryResult */
export interface History {
  step_seconds: number;
  items: HistoryPoint[];
}

export interface HistoryPoint {
  age_seconds: number;
  read_iops: number | null;
  read_bytes_per_s: number | null;
  read_mean_latency_us: number | null;
  read_p99_latency_us: number | null;
  write_iops: number | null;
  write_bytes_per_s: number | null;
  write_mean_latency_us: number | null;
  write_p99_latency_us: number | null;
  taken_bytes: number | null;
  usable_bytes: number | null;
  rebuild_bytes_per_s: number | null;
  rebalance_bytes_per_s: number | null;
  migration_bytes_per_s: number | null;
  degraded_bytes: number | null;
  unavailable_bytes: number | null;
}

/** SystemParseValueResult */
export interface ParsedValue {
  number: number | null;
  text: string | null;
  preview: string;
}

/** EventsLatestResult */
export interface LatestEvents {
  items: Event[];
}

export interface Event {
  id: string;
  unix_ms: number;
  severity: "info" | "warning" | "error" | "critical";
  code: string;
  object: string;
  message: string;
  drill_id: string | null;
}

/** AuditRecordsRecentResult */
export interface RecentAuditRecords {
  items: AuditRecord[];
}

export interface AuditRecord {
  id: string | null;
  time_unix_ms: number;
  actor: string;
  source: string;
  via: string | null;
  action: string;
  detail: string;
  denied: boolean;
}

/** DrillDetailsResult */
export interface DrillDetails {
  volumes: DrillVolume[];
  policies: DrillPolicy[];
  sample_ms: number;
  samples: DrillSample[];
}

export interface DrillVolume {
  volume_id: string;
  name: string;
  stall_ms: number;
  estimated: boolean;
  baseline_iops: number;
  iops: number;
  p99_us: number | null;
  errors: number;
}

export interface DrillPolicy {
  at_ms: number;
  pool_id: string;
  pool_name: string;
  rebuild_grace_ms: number;
  rebuild: Policy | null;
}

export interface DrillSample {
  iops: number;
  p99_us: number | null;
  stall_ms: number;
  degraded_pgs: number;
  copied_bytes: number;
}

/** ReplicationGroupRecoveryPointsResult */
export interface RecoveryPoints {
  items: RecoveryPoint[];
}

export interface RecoveryPoint {
  number: number;
  taken_unix_ms: number;
  condition: "ok" | "damaged" | "differs";
}

export interface Target {
  id: string;
  volume_id: string;
  protocol: "iscsi" | "nvme-tcp";
  target_name: string;
  host_group_id: string | null;
  lun: number;
  portals: string[];
  tls_portals: string[];
  rdma_portals: string[];
  initiators: Initiator[];
  read_only: boolean;
  physical_block_bytes: number | null;
  naa: number | null;
  state: "blocked" | "down" | "moving" | "served" | "opening" | "fencing" | "suspended";
  node_id: string | null;
  pinned: boolean;
  sessions: number;
  reservation_keys: number;
  reserved_by: string | null;
  last_refused_login: RefusedLogin | null;
}

export interface Initiator {
  name: string;
  has_secret: boolean;
  has_target_secret: boolean;
  tls: boolean;
  chap_user: string | null;
  target_chap_user: string | null;
}

export interface RefusedLogin {
  initiator: string;
  address: string;
  node: string;
  reason: string;
}

export interface TargetNode {
  id: string;
  sdc_id: string;
  name: string;
  state: "up" | "down" | "no-hosts" | "no-storage";
  drained: boolean;
  volumes: number;
  sessions: number;
  tls_sessions: number;
  rdma_sessions: number;
  iscsi_portals: string[];
  nvme_tcp_portals: string[];
  nvme_tls_portals: string[];
  rdma_listeners: Listener[];
}

export interface Listener {
  host: string;
  port: number;
  problem: string | null;
}

export interface HostGroup {
  id: string;
  tenant_id: string | null;
  name: string;
  protocol: "iscsi" | "nvme-tcp";
  networks: string[];
  node_ids: string[];
  target_name: string;
  portals: string[];
  tls_portals: string[];
  rdma_portals: string[];
  initiators: Initiator[];
  volumes: number;
  state: "down" | "moving" | "served" | "opening";
  owner_id: string | null;
  pinned: boolean;
  sessions: number;
  last_refused_login: RefusedLogin | null;
}

export interface FloatingPortal {
  id: string;
  address: string;
  iscsi_port: number;
  nvme_tcp_port: number;
  nvme_tls_port: number;
  state: "down" | "up";
  node_id: string | null;
  nodes: PortalReport[];
}

export interface PortalReport {
  node: string;
  network: string | null;
  problem: string | null;
  connections: number;
}

export interface StrandedHost {
  id: string;
  initiator: string;
  address: string;
  target_id: string;
  name: string;
  node: string;
  owner: string;
}

export interface Scrub {
  id: string;
  pool_id: string;
  state: "scheduled" | "running" | "paused" | "unknown";
  done_bytes: number | null;
  total_bytes: number | null;
  rounds: number | null;
}

export interface Operation {
  id: string;
  kind: string;
  state: "running" | "paused" | "succeeded" | "failed";
  detail: string;
  percent: number | null;
  done: number | null;
  total: number | null;
  unit: string | null;
  bytes_per_s: number | null;
  seconds_left: number | null;
}
