// SPDX-License-Identifier: MIT
import { settingsAction } from "../attributes";
import { cacheFailure, lacksCache } from "../cache-failures";
import { isDrilled } from "../drills";
import { bytes, count, dateTime, yesNo } from "../format";
import { action, Actions } from "../forms";
import { byId, deviceState, deviceStats, isSidelined, type Cluster, type PageProps } from "../model";
import type * as pb from "../proto";
import { DEVICE } from "../resources";
import { badge, factsOf, figure, ioColumns, link, numeric, Table, type Column } from "../table";
import { Alert, Back, Card, Facts, Usage } from "../widgets";
import { recoveryActions } from "./cache-prompts";
import { cacheSummary } from "./caches";
import { cancelRemoval, drain, labelOf, MEDIA, rename } from "./common-prompts";
import * as prompts from "./disk-prompts";
import { startAction } from "./drill-prompts";
import { EventsOf } from "./events";
import { WhatIfLink } from "./what-if";

function mediaOf(cluster: Cluster, device: pb.Device) {
  const pool = byId(cluster.map.pools, device.pool);
  const media = [device.media, pool?.media, device.detected_media].find((each) => each && each !== "MEDIA_UNSET");
  return media ? labelOf(MEDIA, media) : "–";
}

const placeColumns = (cluster: Cluster): Column<pb.Device>[] => [
  link("Server", cluster, "servers", (device) => device.sds),
  link("Pool", cluster, "pools", (device) => device.pool),
  { title: "Media", value: (device) => mediaOf(cluster, device) },
  numeric("Capacity", (device) => device.capacity, bytes),
  figure("Used", (device) => deviceStats(cluster, device.id)?.used, bytes),
];

export function DiskTable({ cluster, sds }: { cluster: Cluster; sds?: pb.Sds }) {
  const columns: Column<pb.Device>[] = [
    link("Name", cluster, "disks", (device) => device.id),
    badge("State", deviceState),
    ...placeColumns(cluster).slice(sds ? 1 : 0),
    figure("Errors/h", (device) => deviceStats(cluster, device.id)?.recent_errors, count),
    ...ioColumns(cluster).filter(({ title }) => title === "IOPS" || title === "Latency"),
    { title: "Path", value: (device) => device.path, class: "wrap muted" },
  ];
  return (
    <Table
      noun="disks"
      title={sds && "Disks"}
      rows={cluster.map.devices.filter((device) => !sds || device.sds === sds.id)}
      columns={columns}
      rowKey={(device) => device.id}
      actions={[action("Add disk", "backend", () => prompts.addDisk(cluster, sds), { primary: true })]}
    />
  );
}

function Errors({ stats }: { stats?: pb.DeviceStats }) {
  return (
    <Card title="Errors">
      {!stats && <p class="muted">Its server has not reported to this MDM leader.</p>}
      {stats && (
        <Facts
          of={{
            "In the last hour": count(stats.recent_errors),
            "Checksum errors": count(stats.checksum_errors),
            "Unreadable blocks": count(stats.medium_errors),
            "Failed writes": count(stats.write_errors),
            Timeouts: count(stats.timeouts),
            "Blocks repaired": count(stats.repaired),
            "Blocks marked bad": count(stats.bad_blocks),
          }}
        />
      )}
    </Card>
  );
}

function describeSideline({ stage, by_server, by_cache, times, since_unix_s, retry_s }: pb.Sideline) {
  const subject = by_server ? "Its server" : by_cache ? "Its cache SSD" : "It";
  const verdict = `${subject} was ${count(times)} times slower than its peers`;
  return stage === "SIDELINE_TRIAL"
    ? `${verdict}; a trial is running`
    : `${verdict}; next trial ${dateTime((since_unix_s + retry_s) * 1000)}`;
}

function Details({ cluster, device }: { cluster: Cluster; device: pb.Device }) {
  const stats = deviceStats(cluster, device.id);
  const broken = device.state === "DEVICE_FAILED";
  const unit = { kind: "device", id: device.id } as const;
  const blocked = isDrilled(cluster, device.sds, device.id) ? "It is the target of the running drill" : undefined;
  const actions = [
    startAction(cluster, unit),
    ...(lacksCache(device)
      ? recoveryActions(cluster, cacheFailure(cluster, device.cache?.id))
      : [
          action("Replace", "backend", () => prompts.replaceDisk(cluster, device), {
            primary: broken && !blocked,
            blocked,
          }),
        ]),
    (!!device.out || isSidelined(device)) && action("Readmit", "backend", () => prompts.readmit(device)),
    action("Rename", "backend", () => rename(DEVICE, device)),
    action("Media type", "backend", () => prompts.setMedia(device)),
    settingsAction(DEVICE, "backend", device),
    device.leaving && action("Cancel removal", "backend", () => cancelRemoval("KIND_DEVICE", device)),
    action("Remove", "backend", () => drain("KIND_DEVICE", "disk", device), { blocked }),
  ];
  return (
    <>
      <Back to="disks" />
      <Card
        title={device.name}
        badge={deviceState(device)}
        aside={
          <Actions list={actions}>
            <WhatIfLink unit={unit} />
          </Actions>
        }
      >
        <Alert message={device.out ? `Evicted: ${device.out}` : broken ? device.failure : ""} />
        <Usage used={stats?.used} total={device.capacity} />
        <Facts
          of={{
            ...factsOf(placeColumns(cluster), device),
            Path: device.path,
            Model: device.model || "–",
            "Serial number": device.serial || "–",
            Encrypted: yesNo(device.encrypted),
            "Volatile write cache": yesNo(device.write_back),
            Replicas: stats && `${count(stats.copies)}, ${count(stats.primaries)} primary`,
            "SSD cache": !!device.cache && cacheSummary([stats?.ssd_cache]),
            "RAM cache": !!stats?.ram_cache && cacheSummary([stats.ram_cache]),
            Sidelined: !!device.sideline && isSidelined(device) && describeSideline(device.sideline),
            "Last failure": !!device.failure && `${dateTime(device.failed_unix_s * 1000)}: ${device.failure}`,
            ...factsOf(ioColumns(cluster), device),
          }}
        />
      </Card>
      <Errors stats={stats} />
      <EventsOf cluster={cluster} object={`device:${device.name}`} />
    </>
  );
}

export function Disks({ cluster, id }: PageProps) {
  const device = byId(cluster.map.devices, id);
  return device ? <Details cluster={cluster} device={device} /> : <DiskTable cluster={cluster} />;
}
