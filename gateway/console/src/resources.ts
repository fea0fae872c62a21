// SPDX-License-Identifier: MIT
// The resources whose forms come from the OpenAPI document, and how their attributes are divided among dialogs.
import { convert, type Resource, type Style } from "./attributes";
import * as field from "./fields";

const DAY_S = 86400;
const MIB = 2 ** 20;

const rename = ["name"];
const media: Style = { choices: { auto: "As detected", ssd: "SSD", hdd: "Hard disk" } };
const unlimited: Style = { none: "Unlimited" };
const path: Style = {
  wrap: (input) =>
    convert(input, (text) =>
      String(text).startsWith("/") ? text : field.fail("Give an absolute path on the SDS's server"),
    ),
};

export const DOMAIN = {
  noun: "ProtectionDomain",
  plural: "protection-domains",
  dialogs: { rename },
} satisfies Resource;

export const FAULT_SET = {
  noun: "FaultSet",
  plural: "fault-sets",
  dialogs: { rename, site: ["site"] },
} satisfies Resource;

export const MDM = { noun: "Mdm", plural: "mdms", dialogs: { rename, site: ["site"] } } satisfies Resource;

export const SDC = { noun: "Sdc", plural: "sdcs", dialogs: { rename } } satisfies Resource;

export const SDS = {
  noun: "Sds",
  plural: "sdss",
  styles: { ram_cache_bytes: { none: "Off", min: MIB } },
  dialogs: { rename, faultSet: ["fault_set_id"], ram: ["ram_cache_bytes"] },
} satisfies Resource;

export const DEVICE = {
  noun: "Device",
  plural: "devices",
  styles: { media: { ...media, hint: "A media type of the pool takes the place of the detected one." }, path },
  dialogs: { rename, media: ["media"] },
} satisfies Resource;

export const CACHE = {
  noun: "Cache",
  plural: "caches",
  styles: {
    path,
    mode: {
      choices: { "write-back": "Write-back" },
      hint: "Losing a read cache costs only speed. Losing a write-back cache fails its devices, which are rebuilt.",
    },
    shares: { hint: "Split it for this many devices, to leave room for more." },
  },
  dialogs: { path: ["path"], mode: ["mode"] },
} satisfies Resource;

export const POOL = {
  noun: "Pool",
  plural: "pools",
  styles: {
    rebuild_grace_ms: { input: field.seconds, per: 1000, min: 1000 },
    undelete_retention_seconds: { input: field.protection, none: "Not kept" },
    scrub_interval_seconds: { input: field.days, per: DAY_S },
    scrub_window: { none: "At any time" },
    seal_window: { none: "At any time" },
    window_zone: { none: "UTC" },
    sites: { none: "Not stretched" },
    media,
    max_errors_per_hour: { none: "Never" },
    slow_times: { none: "Never" },
    sideline: { choices: { replicas: "Primaries and replicas", primaries: "Primaries only" } },
    policy: {
      choices: {
        "limit-concurrent": "Limit concurrent I/O",
        "favor-app": "Favor application I/O",
        dynamic: "Dynamic throttling",
        share: "Fair share",
      },
    },
    bandwidth_bytes: { none: "No limit" },
    app_iops: { none: "Any" },
    app_bandwidth_bytes: { none: "Any" },
    compression: { choices: { zstd: "zstd" } },
    seal_memory_bytes: { wrap: (input) => field.when((texts) => !texts.auto_seal_memory, input) },
    erasure_code: { none: "Off", hint: "K data and M parity shards, such as 4+2. M = 2 needs three replicas." },
  },
  later: [
    "sites",
    "preferred_site",
    "media",
    "require_encryption",
    "ram_cache",
    "read_from",
    "zero_padding",
    "compression_level",
    "default_class_id",
    "guarantee_iops",
  ],
  dialogs: {
    rename,
    thresholds: ["alert_high_percent", "alert_critical_percent"],
    layout: ["replicas", "sites", "preferred_site", "min_write_replicas"],
    growth: ["pgs", "auto_pgs"],
    media: ["media", "require_encryption", "ram_cache"],
    eviction: ["max_errors_per_hour", "slow_times", "slow_seconds", "sideline", "sideline_retry_seconds"],
    scrub: ["scrub_interval_seconds", "scrub_bandwidth_bytes", "scrub_paused"],
    windows: ["scrub_window", "seal_window", "window_zone"],
    rebuild: ["rebuild"],
    rebalance: ["rebalance"],
    sealing: [
      "compression",
      "compression_level",
      "erasure_code",
      "shards_per_fault_set",
      "cold_pool_id",
      "seal_after_seconds",
      "auto_seal_memory",
      "seal_memory_bytes",
      "force",
    ],
    ignored: ["zero_padding"],
  },
} satisfies Resource;

export const VOLUME = {
  noun: "Volume",
  plural: "volumes",
  styles: {
    size_bytes: { hint: "A volume can grow later, but not shrink." },
    thick: {
      label: "Provisioning",
      hint: "",
      choices: { false: "Thin: allocate on write", true: "Thick: reserve the full size" },
    },
  },
  later: ["labels"],
  dialogs: { rename, resize: ["size_bytes"], labels: ["labels"], protect: ["read_only", "locked"] },
} satisfies Resource;

const limits = ["iops_limit", "bandwidth_limit_bytes", "iops_per_gib", "bandwidth_per_gib_bytes"];

export const MAPPING = {
  noun: "Mapping",
  plural: "mappings",
  styles: Object.fromEntries(limits.map((name) => [name, unlimited])),
  later: ["probe", ...limits],
  dialogs: { limits },
} satisfies Resource;

export const CLASS = {
  noun: "Class",
  plural: "classes",
  styles: MAPPING.styles,
  dialogs: { rename },
} satisfies Resource;

export const BACKUP_TARGET = {
  noun: "BackupTarget",
  plural: "backup-targets",
  styles: { bandwidth_limit_bytes_per_s: unlimited },
  dialogs: {},
} satisfies Resource;

const backups = ["backup_target_id", "backup_keep", "backup_max_age_seconds"];

export const SNAPSHOT_POLICY = {
  noun: "SnapshotPolicy",
  plural: "snapshot-policies",
  styles: { backup_keep: { none: "As many as snapshots" }, backup_max_age_seconds: { none: "Two intervals" } },
  later: backups,
  dialogs: { rename, backups },
  operatorOnly: /^(secure|backup)/,
} satisfies Resource;

const outage: Style = { none: "Until the rebuild is complete" };

export const DRILL = {
  noun: "Drill",
  plural: "drills",
  styles: { outage_seconds: outage },
  // The console sets them with the kind.
  later: ["target_id", "site"],
  dialogs: {},
} satisfies Resource;

export const DRILL_SCHEDULE = {
  noun: "DrillSchedule",
  plural: "drill-schedules",
  styles: { outage_seconds: outage },
  later: ["paused"],
  dialogs: {},
} satisfies Resource;

export const PEER = {
  noun: "Peer",
  plural: "peers",
  styles: {
    // A token may have been wrapped over several lines.
    token: {
      wrap: (input) => ({
        ...convert(input, (text) => String(text).replace(/\s/g, "")),
        control: "area",
      }),
      hint: "From Invite a cluster on the other cluster.",
    },
    bandwidth_limit_bytes_per_s: unlimited,
    addresses: { none: "Learned from the peer" },
  },
  dialogs: {},
} satisfies Resource;

export const GROUP = {
  noun: "ReplicationGroup",
  plural: "replication-groups",
  styles: { rpo_seconds: { initial: 300 }, verify_interval_seconds: { none: "Never" } },
  dialogs: {},
} satisfies Resource;

export const FLOATING_PORTAL = { noun: "FloatingPortal", plural: "floating-portals", dialogs: {} } satisfies Resource;

export const ENCRYPTION = {
  noun: "Encryption",
  plural: "encryption",
  styles: {
    policy: { label: "Policy", hint: "" },
    force: { wrap: (input) => field.when((texts) => texts.policy === "required", input), hint: "Their I/O stops." },
  },
  dialogs: {},
} satisfies Resource;

export const TENANT = {
  noun: "Tenant",
  plural: "tenants",
  styles: { max_volumes: unlimited, max_snapshots: unlimited, max_policies: unlimited, max_host_groups: unlimited },
  dialogs: { rename },
} satisfies Resource;

export const USER = { noun: "User", plural: "users", dialogs: { role: ["role"] } } satisfies Resource;

export const API_KEY = {
  noun: "ApiKey",
  plural: "api-keys",
  styles: { lifetime_seconds: { ...unlimited, input: field.protection, hint: "Such as 90 d." } },
  dialogs: {},
} satisfies Resource;

export const DIRECTORY = {
  noun: "Directory",
  plural: "directories",
  styles: {
    urls: { none: undefined },
    ca_certificates: { wrap: (input) => ({ ...input, control: "area" }) },
    schema: { choices: { ldap: "LDAP", ad: "Active Directory" }, hint: "" },
  },
  dialogs: {},
} satisfies Resource;

export const DIRECTORY_GRANT = { noun: "DirectoryGrant", plural: "directory-grants", dialogs: {} } satisfies Resource;

export const JOIN_TOKEN = {
  noun: "JoinToken",
  plural: "join-tokens",
  styles: {
    name: { label: "Name of the holder", none: "Any new SDS, client or server", hint: "" },
    uses_left: { label: "Uses" },
    replace: { label: "Displace a running holder" },
  },
  dialogs: {},
} satisfies Resource;

export const SYSLOG_SERVER = {
  noun: "SyslogServer",
  plural: "syslog-servers",
  styles: { protocol: { choices: { tcp: "TCP", udp: "UDP" } } },
  dialogs: {},
} satisfies Resource;

export const SYSTEM = {
  noun: "System",
  plural: "system",
  dialogs: { marking: ["rdma_traffic_class", "tcp_dscp"] },
} satisfies Resource;

export const TARGET = { noun: "Target", plural: "targets", dialogs: {} } satisfies Resource;

export const TARGET_NODE = { noun: "TargetNode", plural: "target-nodes", dialogs: {} } satisfies Resource;

export const HOST_GROUP = {
  noun: "HostGroup",
  plural: "host-groups",
  styles: { protocol: { choices: { iscsi: "iSCSI", "nvme-tcp": "NVMe/TCP" } }, networks: { none: "All" } },
  dialogs: { name: ["name"], portals: ["networks", "node_ids"] },
} satisfies Resource;
