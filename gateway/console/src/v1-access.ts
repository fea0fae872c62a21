// SPDX-License-Identifier: MIT
// The part of v1.ts about who may do what.

export interface Session {
  id: string;
  kind: "user" | "api-key" | "gateway-user";
  name: string;
  role: "Monitor" | "FrontendConfig" | "BackendConfig" | "Configure" | "Administrator" | "Security" | "SuperUser";
  temporary_password: boolean;
  from_directory: boolean;
  expires_unix_s: number | null;
}

export interface User {
  id: string;
  directory_id: string | null;
  name: string;
  role: "Monitor" | "FrontendConfig" | "BackendConfig" | "Configure" | "Administrator" | "Security" | "SuperUser";
  temporary_password: boolean;
}

export interface ApiKey {
  id: string;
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
  kind: "mdm" | "sds" | "sdc" | "gateway" | "script" | "sdr" | "server";
  name: string | null;
  role:
    "Monitor" | "FrontendConfig" | "BackendConfig" | "Configure" | "Administrator" | "Security" | "SuperUser" | null;
  uses_left: number;
  expires_unix_ms: number;
  short_id: string;
}

export interface Credential {
  id: string;
  kind: "mdm" | "sds" | "sdc" | "gateway" | "script" | "sdr" | "server";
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
