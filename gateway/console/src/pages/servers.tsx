// SPDX-License-Identifier: MIT
import { settingsAction } from "../attributes";
import { isDrilled, sitesOf } from "../drills";
import { bytes, listed } from "../format";
import { action, Actions } from "../forms";
import { byId, deviceState, deviceStats, nameOf, sdsState, type Cluster, type Named, type PageProps } from "../model";
import type * as pb from "../proto";
import { DOMAIN, FAULT_SET, SDS } from "../resources";
import { factsOf, ioColumns } from "../table";
import { Back, Badge, Card, Facts, Item, Link, Usage } from "../widgets";
import { Caches } from "./caches";
import { cancelRemoval, drain, remove, rename, setSite } from "./common-prompts";
import { DiskTable } from "./disks";
import { startAction } from "./drill-prompts";
import { LastDrill } from "./drills";
import { EventsOf } from "./events";
import { Mdms } from "./mdms";
import { Paths } from "./paths";
import * as prompts from "./server-prompts";
import { WhatIfLink } from "./what-if";

const inMaintenance = (sds: pb.Sds) => sds.maintenance !== "MAINTENANCE_NONE" && !sds.maintenance_ends;

const maintenance = (kind: pb.Kind, target: Named, members: pb.Sds[]) =>
  members.every(inMaintenance)
    ? action("Exit maintenance", "backend", () => prompts.exitMaintenance(kind, target))
    : action("Enter maintenance", "backend", () => prompts.enterMaintenance(kind, target));

function Disk({ cluster, device }: { cluster: Cluster; device: pb.Device }) {
  const stats = deviceStats(cluster, device.id);
  const state = deviceState(device);
  return (
    <div class="device">
      <div class="row">
        <Link to="disks" id={device.id} />
        {state !== "up" && <Badge state={state} />}
        {state === "up" && !!stats?.recent_errors && <span class="badge warn">{stats.recent_errors} errors</span>}
        <span class="muted">
          {stats ? bytes(stats.used) : "–"} of {bytes(device.capacity)}
        </span>
      </div>
      <Usage used={stats?.used} total={device.capacity} />
    </div>
  );
}

function Server({ cluster, sds }: { cluster: Cluster; sds: pb.Sds }) {
  return (
    <Item
      title={<Link to="servers" id={sds.id} />}
      aside={
        <span>
          {isDrilled(cluster, sds.id) && <Badge state="drill" />} <Badge state={sdsState(cluster, sds)} />
        </span>
      }
    >
      <span class="muted">{sds.control_address}</span>
      {cluster.map.devices
        .filter((device) => device.sds === sds.id)
        .map((device) => (
          <Disk key={device.id} cluster={cluster} device={device} />
        ))}
    </Item>
  );
}

function FaultSet({ cluster, domain, set }: { cluster: Cluster; domain: pb.Domain; set?: pb.FaultSet }) {
  const members = cluster.map.sdss.filter((sds) => sds.domain === domain.id && sds.fault_set === (set?.id ?? 0));
  const actions = set && [
    members.length > 0 && startAction(cluster, { kind: "fault-set", id: set.id }),
    members.length > 0 && maintenance("KIND_FAULT_SET", set, members),
    action("Rename", "backend", () => rename(FAULT_SET, set)),
    action("Site", "backend", () => setSite(FAULT_SET, set)),
    settingsAction(FAULT_SET, "backend", set),
    !members.length && action("Remove", "backend", () => remove("KIND_FAULT_SET", set, "It has no servers.")),
  ];
  if (!set && !members.length) return null;
  return (
    <Card title={set ? `Fault set ${set.name}` : "No fault set"} aside={set?.site && `Site ${set.site}`}>
      {!members.length && <p class="muted">No servers.</p>}
      {members.map((sds) => (
        <Server key={sds.id} cluster={cluster} sds={sds} />
      ))}
      {set && members.length > 0 && <Item title="Last drill" aside={<LastDrill set={set} />} />}
      {actions && (
        <div class="item row">
          <Actions of={set.name} list={actions}>
            {members.length > 0 && <WhatIfLink unit={{ kind: "fault-set", id: set.id }} of={set.name} />}
          </Actions>
        </div>
      )}
    </Card>
  );
}

function Domain({ cluster, domain }: { cluster: Cluster; domain: pb.Domain }) {
  const { fault_sets, sdss, pools } = cluster.map;
  const empty = ![...fault_sets, ...sdss, ...pools].some((each) => each.domain === domain.id);
  const actions = [
    action("Rename", "backend", () => rename(DOMAIN, domain)),
    settingsAction(DOMAIN, "backend", domain),
    empty && action("Remove", "backend", () => remove("KIND_DOMAIN", domain, "It is empty.")),
  ];
  return (
    <>
      <header class="row">
        <h2>Protection domain {domain.name}</h2>
        <Actions of={domain.name} list={actions} />
      </header>
      <div class="grid tiles">
        {[...fault_sets.filter((set) => set.domain === domain.id), undefined].map((set) => (
          <FaultSet key={set?.id} cluster={cluster} domain={domain} set={set} />
        ))}
      </div>
    </>
  );
}

function Sites({ cluster }: { cluster: Cluster }) {
  const at = (site: string, list: (Named & { site: string })[]) =>
    listed(
      list.filter((each) => each.site === site).map(({ name }) => name),
      8,
    ) || "none";
  const sites = sitesOf(cluster);
  return sites.length ? (
    <Card title="Sites">
      {sites.map((site) => (
        <Item
          key={site}
          title={site}
          aside={
            <Actions of={`site ${site}`} list={[startAction(cluster, { kind: "site", id: site })]}>
              <WhatIfLink unit={{ kind: "site", id: site }} of={`site ${site}`} />
            </Actions>
          }
        >
          <span class="muted">
            Fault sets: {at(site, cluster.map.fault_sets)}. MDMs: {at(site, cluster.status.mdms)}.
          </span>
        </Item>
      ))}
    </Card>
  ) : null;
}

function Details({ cluster, sds }: { cluster: Cluster; sds: pb.Sds }) {
  const unit = { kind: "sds", id: sds.id } as const;
  const blocked = isDrilled(cluster, sds.id) ? "It is the target of the running drill" : undefined;
  const actions = [
    startAction(cluster, unit),
    maintenance("KIND_SDS", sds, [sds]),
    action("Rename", "backend", () => rename(SDS, sds)),
    action("Fault set", "backend", () => prompts.setFaultSet(cluster, sds)),
    settingsAction(SDS, "backend", sds),
    sds.leaving && action("Cancel removal", "backend", () => cancelRemoval("KIND_SDS", sds)),
    action("Remove", "backend", () => drain("KIND_SDS", "server", sds), { blocked }),
  ];
  return (
    <>
      <Back to="servers" />
      <Card
        title={sds.name}
        badge={sdsState(cluster, sds)}
        aside={
          <Actions list={actions}>
            <WhatIfLink unit={unit} />
          </Actions>
        }
      >
        <Facts
          of={{
            Address: sds.control_address,
            "Protection domain": nameOf(cluster, sds.domain),
            "Fault set": nameOf(cluster, sds.fault_set) || "None",
            ...factsOf(ioColumns(cluster), sds),
          }}
        />
      </Card>
      <DiskTable cluster={cluster} sds={sds} />
      <Caches cluster={cluster} sds={sds} />
      <Paths cluster={cluster} from={sds.id} />
      <EventsOf cluster={cluster} object={`sds:${sds.name}`} />
    </>
  );
}

export function Servers({ cluster, id }: PageProps) {
  const sds = byId(cluster.map.sdss, id);
  const actions = [
    action("Add domain", "backend", prompts.addDomain),
    action("Add fault set", "backend", () => prompts.addFaultSet(cluster)),
    action("Add server", "backend", () => prompts.addServer(cluster), { primary: true }),
  ];
  if (sds) return <Details cluster={cluster} sds={sds} />;
  return (
    <>
      <Actions list={actions} />
      <Mdms cluster={cluster} />
      <Sites cluster={cluster} />
      {cluster.map.domains.map((domain) => (
        <Domain key={domain.id} cluster={cluster} domain={domain} />
      ))}
    </>
  );
}
