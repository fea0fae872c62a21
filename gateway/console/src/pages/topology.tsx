// SPDX-License-Identifier: MIT
// How the daemons are arranged: the MDM quorum, sites, protection domains and fault sets.
import { settingsAction, type Resource } from "../attributes";
import { isDrilled, sitesOf } from "../drills";
import { bytes, listed } from "../format";
import { action, Actions } from "../forms";
import { deviceState, inMaintenance, sdsState, type Cluster, type Named } from "../model";
import { DOMAIN, FAULT_SET } from "../resources";
import type * as v1 from "../v1";
import { Badge, Card, Item, Link, Usage } from "../widgets";
import { remove, rename, setSite } from "./common-prompts";
import { replaceIfFailing } from "./device-prompts";
import { startAction } from "./drill-prompts";
import { LastDrill } from "./drills";
import { Mdms } from "./mdms";
import * as prompts from "./server-prompts";
import { WhatIfLink } from "./what-if";

export const maintenance = (resource: Resource, target: Named, members: v1.Sds[], noun = "maintenance") =>
  members.every(inMaintenance)
    ? action(`Exit ${noun}`, "backend", () => prompts.exitMaintenance(resource, target))
    : action(`Enter ${noun}`, "backend", () => prompts.enterMaintenance(resource, target));

function Device({ cluster, device }: { cluster: Cluster; device: v1.Device }) {
  const state = deviceState(device);
  return (
    <div class="device">
      <div class="row">
        <Link to="devices" id={device.id} />
        {state !== "up" && <Badge state={state} />}
        {state === "up" && !!device.recent_errors && <span class="badge warn">{device.recent_errors} errors</span>}
        {device.disk_warning && <Actions of={device.name} list={[replaceIfFailing(cluster, device)]} />}
        <span class="muted">
          {device.used_bytes === null ? "–" : bytes(device.used_bytes)} of {bytes(device.capacity_bytes)}
        </span>
      </div>
      <Usage used={device.used_bytes} total={device.capacity_bytes} />
    </div>
  );
}

function Server({ cluster, sds }: { cluster: Cluster; sds: v1.Sds }) {
  return (
    <Item
      title={<Link to="servers" id={sds.id} />}
      aside={
        <span>
          {isDrilled(cluster, sds.id) && <Badge state="drill" />} <Badge state={sdsState(cluster, sds)} />
        </span>
      }
    >
      <span class="muted">{sds.address}</span>
      {cluster.devices
        .filter((device) => device.sds_id === sds.id)
        .map((device) => (
          <Device key={device.id} cluster={cluster} device={device} />
        ))}
    </Item>
  );
}

function FaultSet({ cluster, domain, set }: { cluster: Cluster; domain: v1.ProtectionDomain; set?: v1.FaultSet }) {
  const members = cluster.sdss.filter(
    (sds) => sds.protection_domain_id === domain.id && sds.fault_set_id === (set?.id ?? null),
  );
  const actions = set && [
    members.length > 0 && startAction(cluster, { kind: "fault-set", id: set.id }),
    members.length > 0 && maintenance(FAULT_SET, set, members),
    action("Rename", "backend", () => rename(FAULT_SET, set)),
    action("Site", "backend", () => setSite(FAULT_SET, set)),
    settingsAction(FAULT_SET, "backend", set),
    !members.length && action("Remove", "backend", () => remove(FAULT_SET, set, "It has no SDSs.")),
  ];
  if (!set && !members.length) return null;
  return (
    <Card title={set ? `Fault set ${set.name}` : "No fault set"} aside={set?.site && `Site ${set.site}`}>
      {!members.length && <p class="muted">No SDSs.</p>}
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

function Domain({ cluster, domain }: { cluster: Cluster; domain: v1.ProtectionDomain }) {
  const { fault_sets, sdss, pools } = cluster;
  const empty = ![...fault_sets, ...sdss, ...pools].some((each) => each.protection_domain_id === domain.id);
  const actions = [
    action("Rename", "backend", () => rename(DOMAIN, domain)),
    settingsAction(DOMAIN, "backend", domain),
    empty && action("Remove", "backend", () => remove(DOMAIN, domain, "It is empty.")),
  ];
  return (
    <>
      <header class="row">
        <h2>Protection domain {domain.name}</h2>
        <Actions of={domain.name} list={actions} />
      </header>
      <div class="grid tiles">
        {[...fault_sets.filter((set) => set.protection_domain_id === domain.id), undefined].map((set) => (
          <FaultSet key={set?.id} cluster={cluster} domain={domain} set={set} />
        ))}
      </div>
    </>
  );
}

function Sites({ cluster }: { cluster: Cluster }) {
  const at = (site: string, list: (Named & { site: string | null })[]) =>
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
            Fault sets: {at(site, cluster.fault_sets)}. MDMs: {at(site, cluster.mdms)}.
          </span>
        </Item>
      ))}
    </Card>
  ) : null;
}

export function Topology({ cluster }: { cluster: Cluster }) {
  const actions = [
    action("Add domain", "backend", prompts.addDomain),
    action("Add fault set", "backend", () => prompts.addFaultSet(cluster)),
    action("Add SDS", "backend", () => prompts.addServer(cluster)),
  ];
  return (
    <>
      <Actions list={actions} />
      <Mdms cluster={cluster} />
      <Sites cluster={cluster} />
      {cluster.protection_domains.map((domain) => (
        <Domain key={domain.id} cluster={cluster} domain={domain} />
      ))}
    </>
  );
}
