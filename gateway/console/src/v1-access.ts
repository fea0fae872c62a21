// SPDX-License-Identifier: MIT
// The part of v1.ts about who may do what.

export interface Session {
  id: string;
  tenant_id: string | null;
  kind: "user" | "api-key" | "gateway-user";
  name: string;
  role: "Monitor" | "FrontendConfig" | "BackendConfig" | "Configure" | "Administrator" | "Security" | "SuperUser";
  temporary_password: boolean;
  from_directory: boolean;
  expires_unix_s: number | null;
}

export interface User {
  id: string;
  tenant_id: string | null;
  directory_id: string | null;
  name: string;
  role: "Monitor" | "FrontendConfig" | "BackendConfig" | "Configure" | "Administrator" | "Security" | "SuperUser";
  temporary_password: boolean;
}

export interface ApiKey {
  id: string;
  tenant_id: string | null;
  name: string;
  role: "Monitor" | "FrontendConfig" | "BackendConfig" | "Configure" | "Administrator" | "Security" | "SuperUser";
  lifetime_seconds: number | null;
  created_unix_s: number;
  created_by: string;
  expires_unix_s: number | null;
  expired: boolean;
}

export interface JoinToken {
  id: string;
  kind: "mdm" | "sds" | "sdc" | "gateway" | "script" | "sdr" | "server" | "client";
  name: string | null;
  role:
    "Monitor" | "FrontendConfig" | "BackendConfig" | "Configure" | "Administrator" | "Security" | "SuperUser" | null;
  uses_left: number;
  expires_unix_ms: number;
  short_id: string;
}

export interface Credential {
  id: string;
  kind: "mdm" | "sds" | "sdc" | "gateway" | "script" | "sdr" | "server" | "client";
  name: string;
  role:
    "Monitor" | "FrontendConfig" | "BackendConfig" | "Configure" | "Administrator" | "Security" | "SuperUser" | null;
  state: "current" | "renewal-due" | "revoked";
  enrolled_unix_ms: number;
}

export interface SyslogServer {
  id: string;
  address: string;
  port: number;
  protocol: "udp" | "tcp";
  facility: number;
  error: string | null;
}

export interface Directory {
  id: string;
  name: string;
  urls: string[];
  base_dn: string;
  error: string | null;
}

export interface DirectoryGrant {
  id: string;
  tenant_id: string | null;
  directory_id: string;
  group_dn: string;
  role: "Monitor" | "FrontendConfig" | "BackendConfig" | "Configure" | "Administrator" | "Security";
  priority: number;
}

/** DirectoryTestResult */
export interface DirectoryTest {
  steps: DirectoryStep[];
}

export interface DirectoryStep {
  url: string;
  step: string;
  ok: boolean;
  detail: string;
}

export interface Tenant {
  id: string;
  name: string;
  max_volumes: number | null;
  max_snapshots: number | null;
  max_policies: number | null;
  max_host_groups: number | null;
  volume_count: number | null;
  snapshot_count: number | null;
  policy_count: number | null;
  host_group_count: number | null;
  quotas: Quota[];
  class_quotas: ClassQuota[];
}

export interface Quota {
  pool_id: string;
  quota_bytes: number;
  provisioned_bytes: number | null;
  deleted_bytes: number | null;
}

export interface ClassQuota {
  class_id: string;
  max_volumes: number | null;
  quota_bytes: number | null;
  volume_count: number | null;
  provisioned_bytes: number | null;
}
