// SPDX-License-Identifier: MIT
// Rolling restarts and upgrades.
import { get, getAll, post } from "../api";
import * as field from "../fields";
import { prompt } from "../forms";
import { may, type Cluster } from "../model";
import { readRelease, upload } from "../release";
import type * as v1 from "../v1";
import { confirm } from "./common-prompts";

const SETTLE_S = 60;
const COURSE = `one server at a time, and pauses at the first that does not recover. Servers without an agent are left
  out. This page reconnects when its gateway has restarted.`;

const settling = () => field.seconds("Healthy time after each server", { initial: SETTLE_S, max: 86400 });

async function start(kind: "restart" | "upgrade", values: object) {
  const { id } = await post<v1.ClusterOperation>(`servers/actions/${kind}`, values);
  location.hash = `operations/${id}`;
}

export const restart = () =>
  prompt({
    title: "Restart all servers?",
    verb: "Restart",
    text: `It restarts every daemon, ${COURSE}`,
    fields: { settle_seconds: settling() },
    submit: (values) => start("restart", values),
  });

function releaseField(agents: v1.Agent[]) {
  const formats = (hosts: v1.Agent[]) => [...new Set(hosts.flatMap(({ package_format }) => package_format ?? []))];
  const servers = agents.filter(({ client }) => !client);
  return field.files(
    "Signed release",
    "MANIFEST, MANIFEST.sig and the package. Leave it empty if the servers already have the new package.",
    async (chosen) => {
      const value = chosen.length ? await readRelease(chosen, formats(agents), formats(servers)) : undefined;
      return { value, preview: value && `Release ${value.version}` };
    },
  );
}

export async function upgrade(cluster: Cluster) {
  const agents = await getAll<v1.Agent>("agents");
  const installs = may(cluster, "administer") && agents.some(({ package_format }) => package_format);
  return prompt({
    title: "Upgrade all servers?",
    verb: "Upgrade",
    text: `It ${installs ? "installs the release and " : ""}restarts the daemons whose programs were replaced,
      ${COURSE}`,
    fields: { release: field.onlyIf(installs, releaseField(agents)), settle_seconds: settling() },
    submit: async ({ release, settle_seconds }, _, report) => {
      if (release) await upload(release, report);
      await start("upgrade", { release: release?.version, settle_seconds });
    },
  });
}

export async function enableFeatures() {
  const { pending } = await get<v1.UpgradePlan>("system/upgrade-plan");
  if (!pending.length) throw new Error("All features of the running release are enabled.");
  return confirm(
    "Enable new features?",
    "Enable",
    `This enables ${pending.join(", ")}. Afterwards, no MDM or SDS can return to the previous release.`,
    () => post("system/actions/upgrade"),
    true,
  );
}
