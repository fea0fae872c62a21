// SPDX-License-Identifier: MIT
// Service classes in the native API.

export interface Class {
  id: string;
  name: string;
  iops_limit: number | null;
  bandwidth_limit_bytes: number | null;
  iops_per_gib: number | null;
  bandwidth_per_gib_bytes: number | null;
  burst_iops: number | null;
  burst_bandwidth_bytes: number | null;
  burst_seconds: number;
  weight: number;
  min_iops: number | null;
}

export interface DrillGuarantees {
  missed_seconds: number;
  worst_volume: string | null;
}
