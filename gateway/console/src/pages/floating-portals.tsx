// SPDX-License-Identifier: MIT
import { useContext } from "preact/hooks";
import { del } from "../api";
import { creation, pathOf } from "../attributes";
import { plural } from "../format";
import { action, Actions } from "../forms";
import { ClusterContext, nameOf } from "../model";
import { useAll } from "../query";
import { FLOATING_PORTAL } from "../resources";
import type * as v1 from "../v1";
import { Alert, Badge, Card, Item } from "../widgets";
import { confirm } from "./common-prompts";

const add = () =>
  creation(FLOATING_PORTAL, {
    title: "Add a floating portal",
    verb: "Add portal",
    text: "The nodes first check that no machine uses the address.",
  });

const remove = ({ id, address }: v1.FloatingPortal) =>
  confirm(`Remove ${address}?`, "Remove", "Hosts that know no other portal lose their volumes.", () =>
    del(pathOf(FLOATING_PORTAL, id)),
  );

function Portal({ portal }: { portal: v1.FloatingPortal }) {
  const holder = nameOf(useContext(ClusterContext), portal.node_id);
  const standby = portal.nodes.filter(({ node, problem }) => !problem && node !== holder);
  const connections = portal.nodes.reduce((sum, each) => sum + each.connections, 0);
  return (
    <Item
      title={[portal.address, " ", <Badge key="state" state={portal.state} />]}
      aside={<Actions of={portal.address} list={[action("Remove", "frontend", () => remove(portal))]} />}
    >
      <span class="muted">
        {[
          `iSCSI port ${portal.iscsi_port}`,
          `NVMe/TCP port ${portal.nvme_tcp_port}`,
          ...(portal.nvme_tls_port ? [`TLS port ${portal.nvme_tls_port}`] : []),
          portal.state === "up" ? `on ${holder}` : "on no node",
          `standby: ${standby.map(({ node }) => node).join(", ") || "none"}`,
          plural(connections, "connection"),
        ].join(" · ")}
      </span>
      {portal.nodes.map(({ node, problem }) => (
        <Alert key={node} message={problem && `${node} cannot hold it: ${problem}.`} />
      ))}
    </Item>
  );
}

export function FloatingPortals() {
  const { data: floating, error } = useAll<v1.FloatingPortal>(FLOATING_PORTAL.plural);
  const { data: stranded = [] } = useAll<v1.StrandedHost>("stranded-hosts");
  return (
    <>
      <Card title="Floating portals" aside={<Actions list={[action("Add portal", "frontend", add)]} />}>
        <Alert message={error} />
        {floating?.length === 0 && (
          <p class="muted">An iSCSI host without multipath needs one, or it hangs when the node in its URL fails.</p>
        )}
        {floating?.map((portal) => (
          <Portal key={portal.id} portal={portal} />
        ))}
      </Card>
      {stranded.length > 0 && (
        <Card title="Hosts without a path">
          {stranded.map((host) => (
            <Item key={host.id} title={host.initiator}>
              {`From ${host.address} it reaches ${host.node}, but not ${host.owner}, which owns ${host.name}.`}
            </Item>
          ))}
        </Card>
      )}
    </>
  );
}
