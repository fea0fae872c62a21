// SPDX-License-Identifier: MIT
// The part of v1.ts about servers, their agents and operations.

export interface Server {
  id: string;
  name: string;
  state: "up" | "degraded" | "down" | "new";
  addresses: string[];
  releases: string[];
  daemons: ServerDaemon[];
  cloned: boolean;
  held: boolean;
  hold_seconds_left: number | null;
  held_by: string | null;
  hold_reason: string | null;
  cluster_operation_id: string | null;
}

export interface ServerDaemon {
  kind: "sds" | "mdm" | "target-node" | "gateway" | "replication-daemon" | "client";
  name: string;
  object_id: string | null;
  state: "up" | "down" | "not-added";
}

export interface Agent {
  id: string;
  name: string;
  address: string;
  state: "pending" | "connected" | "disconnected";
  fingerprint: string;
  adopted: boolean;
  roles: string[];
  setting_up: boolean;
  problem: string | null;
  installed_version: string | null;
  package_format: string | null;
  needs_restart: string[];
  sds_name: string | null;
  cpus: number | null;
  memory_bytes: number | null;
  system_disk_bytes: number | null;
  system_disk_free_bytes: number | null;
  client: boolean;
  kernel_sdc_name: string | null;
  exports_sdc_name: string | null;
  loaded_module: string | null;
  module_outdated: boolean | null;
  module_missing: boolean | null;
}

export interface Disk {
  id: string;
  server: string;
  sds_name: string | null;
  name: string;
  path: string;
  serial: string | null;
  size_bytes: number;
  media: "ssd" | "hdd";
  free: boolean;
  reason: string | null;
  use: string;
  device_id: string | null;
  health: "unknown" | "passed" | "failing";
  wear_percent: number | null;
  health_warning: "worn" | "bad-sectors" | "failing" | null;
  health_note: string | null;
  excluded: boolean;
  addable: boolean;
  aliases: string[];
}

export interface DisksLocateResult {
  name: string;
}

/** SystemUpgradePlanResult */
export interface UpgradePlan {
  pending: string[];
}

/** ServerCanStopResult */
export interface StopCheck {
  reason: string | null;
  effects: string | null;
}

export interface ClusterOperation {
  id: string;
  kind: "device-replacement" | "server-replacement" | "restart" | "upgrade";
  state: "running" | "paused" | "succeeded" | "failed" | "cancelled";
  subject: string;
  replacement: string | null;
  steps_done: number;
  step_count: number;
  waiting: string | null;
  reason: string | null;
  started_by: string;
  started_unix_ms: number;
  ended_unix_ms: number | null;
  steps: OperationStep[];
}

export interface OperationStep {
  description: string;
  state: "pending" | "running" | "done" | "skipped" | "refused" | "stopped" | "manual";
  note: string | null;
}
