// SPDX-License-Identifier: MIT
/* Titles and next steps, worded for every interface. Other reasons have advice in their message. */
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/health/health_int.h"

static const struct {
	const char *code, *title, *next_step;
} advice[] = {
	{"POOL_FULL", "A pool is full",
	 "Writes that allocate fail. Add devices, or delete volumes and snapshots."},
	{"POOL_HIGH", "A pool is filling up", "Plan to add devices."},
	{"POOL_NEAR_FULL", "A pool is nearly full",
	 "Add devices, or delete volumes and snapshots."},
	{"POOL_SPARE_LOW", "Spare capacity is low", "Raise the pool's spare, or add devices."},
	{"POOL_SPARE_SPENT", "Spare capacity is in use", "Restore or replace the lost devices."},
	{"POOL_CANNOT_REBUILD", "A pool could not rebuild after a failure",
	 "Add devices in other fault units, or free space."},
	{"MDM_QUORUM_AT_RISK", "One failure would end the quorum",
	 "Run at least three MDMs, each in another fault unit."},
	{"MAPPING_STILL_SHARED", "A volume with one host is still shared",
	 "Make its mapping exclusive."},
	{"POOL_TOO_FEW_PGS", "A pool has too few PGs", "Raise the pool's PG count."},
	{"POOL_SINGLE_FAULT_UNIT", "A pool has one working fault unit",
	 "Restore or add devices on another SDS or fault set."},
	{"PG_UNPLACED", "A pool is not ready",
	 "It needs devices on as many SDSs or fault sets as it has replicas."},
	{"PG_LAYOUT_PENDING", "A pool is changing its replicas", "Wait for the data to move."},
	{"SITE_QUORUM_AT_RISK", "A site failure would end the quorum",
	 "Spread the MDMs over three sites."},
	{"BLOCKS_LOST", "Blocks are lost", "Overwrite them, or restore the volume from a backup."},
	{"SHARDS_DEGRADED", "Sealed data is degraded",
	 "Wait for the repair, or add devices on another SDS."},
	{"SHARDS_LAYOUT_PENDING", "Sealed data is changing its protection",
	 "Wait for the data to move."},
	{"SHARDS_UNAVAILABLE", "Sealed data is unavailable",
	 "Restore the SDSs and devices that are down."},
	{"SHARDS_LOST", "Sealed data is lost",
	 "Overwrite it, or restore the volume from a backup."},
	{"SEAL_BEHIND", "Sealing is behind",
	 "Remove the cause named here; it continues by itself."},
	{"SEAL_MEMORY_LOW", "Memory for sealed data and small overlays is running out",
	 "Add servers or memory, or raise the pool's sealing memory."},
	{"SNAPSHOT_POLICY_FAILING", "Scheduled snapshots fail",
	 "Remove the cause named here; the next slot is tried anyway."},
	{"SDS_UNREGISTERED", "An SDS has not connected",
	 "Start `ashlar-sds` on it, and compare its address with `--listen`."},
	{"SDS_SLOW", "An SDS is slow",
	 "Check its CPU load and network before its devices are evicted."},
	{"SDS_NOT_LISTENING", "An SDS cannot listen",
	 "Configure the address on the host, or free the port."},
	{"DEVICE_ERRORS", "A device has errors",
	 "Watch it, or replace it. It is evicted at the pool's threshold."},
	{"DISK_FAILING", "A disk predicts its failure", "Replace it."},
	{"DISK_WORN", "A disk is nearly worn out", "Plan its replacement."},
	{"DISK_BAD_SECTORS", "A disk has bad sectors", "Plan its replacement."},
	{"SERVER_SPACE_LOW", "A server's system disk is nearly full", "Free some space on it."},
	{"KERNEL_MODULE_MISSING", "A host's kernel client is not built for its next boot",
	 "Run `ashlar host check --role sdc` on it before it reboots."},
	{"KERNEL_MODULE_OUTDATED", "A host still runs an older kernel module",
	 "Reboot it when convenient."},
	{"RELEASES_MIXED", "The servers have different releases", "Upgrade the older ones."},
	{"GATEWAY_CERTIFICATE", "The console's certificate needs renewal",
	 "Replace it, and restart the gateway."},
	{"SCRUB_WINDOW_SHORT", "A scrub window is too short",
	 "Widen it, or raise the scrub's bandwidth or interval."},
	{"SEAL_WINDOW_SHORT", "A sealing window is too short", "Widen it."},
	{"GUARANTEE_MISSED", "A volume gets less than its minimum IOPS",
	 "Look for a slow device or network, or guarantee less."},
	{"GUARANTEE_UNSUPPORTED", "A client cannot use a volume's minimum IOPS",
	 "Update the client and its kernel module."},
	{"GUARANTEE_OVERBOOKED", "A pool guarantees more IOPS than its budget",
	 "Change the classes of its volumes, or raise the budget."},
	{"DISK_PATH_CHANGED", "A device's disk has another path", "Tell the cluster its path."},
	{"AGENT_DOWN", "A server's agent is not connected", "Start `ashlar-agent` on it."},
	{"AGENT_FAILING", "A server's agent has a problem",
	 "Remove the cause named here; the cluster keeps trying."},
	{"DEVICE_SLOW", "A device is slow",
	 "Watch it, or replace it. It is evicted at the pool's threshold."},
	{"DEVICE_NOT_ADDED", "A device could not be added",
	 "Remove the cause named here, or remove the device's record and add it again."},
	{"DEVICE_REMOVAL_BLOCKED", "A device cannot be removed",
	 "Add devices, delete volumes, or cancel the removal."},
	{"PATH_DOWN", "A network path is down",
	 "Find the link with `ashlar path list`. Traffic returns by itself."},
	{"PATH_DEMOTED", "A network path is slow or loses packets",
	 "Find the link with `ashlar path list`, and check its cable and switch port."},
	{"PATH_MTU_MISMATCH", "MTUs differ on a path",
	 "Compare the MTU of the host and its switch port."},
	{"SDC_AGENT_MISSING", "A kernel client waits for its agent",
	 "Restart `ashlar-sdc` on that host."},
	{"MDM_UNREACHABLE", "An MDM is down",
	 "Another MDM failure can end the quorum. Start `ashlar-mdm` on that host. If the host is "
	 "lost, replace its server or its MDM."},
	{"MDM_JOINING", "An MDM is joining",
	 "Wait. If it lasts, check that `ashlar-mdm` runs there and that no firewall blocks it."},
	{"MDM_EVEN_COUNT", "The number of MDMs is even", "Add or remove one."},
	{"DRILL_RUNNING", "A drill is running", "Wait for its end, or abort it."},
	{"SERVER_HELD", "A server is held",
	 "Release it when it is back, unless an operation holds it."},
	{"OPERATION_PAUSED", "An operation is paused",
	 "Remove the cause named here and resume it, or cancel it."},
	{"CLOCK_SKEW", "The MDM leader's clock is wrong",
	 "Correct it, or see `ashlar clock accept --help`."},
	{"API_KEY_EXPIRING", "An API key expires soon",
	 "Give its programs a new key, then delete it."},
	{"API_KEY_ORPHANED", "The creator of an API key has lost access",
	 "Give its programs a new key, then delete it."},
	{"DIRECTORY_UNAVAILABLE", "A directory is unavailable",
	 "Test it to find the step that fails. Sessions and local users are not affected."},
	{"SYSLOG_UNREACHABLE", "A syslog server is unreachable",
	 "Restore it; the backlog follows by itself."},
	{"CACHE_FAILED", "An SSD cache has failed", "Restore the SSD, or remove the cache."},
	{"CACHE_ERRORS", "An SSD cache has bad blocks", "Remove the cache, then replace the SSD."},
	{"CACHE_FILE_DELETED", "A cache's file was deleted",
	 "Remove the cache before its SDS stops."},
	{"TARGET_NODE_DOWN", "A target node is down",
	 "Start `ashlar-sdt` on it, or remove the node."},
	{"PG_GROWTH_WAITING", "A PG split is waiting",
	 "Remove the cause named here; it continues by itself."},
	{"MIGRATION_WAITING", "A migration is waiting",
	 "Remove the cause named here, or cancel the migration."},
	{"TARGET_NODE_CUT_OFF", "A target node is cut off",
	 "Repair its network. Until then the other nodes serve its volumes."},
	{"TARGET_RDMA_PORTAL_DOWN", "An RDMA portal is down",
	 "Check the adapter, its link and its address. The node listens again by itself."},
	{"TARGET_NODE_DRAINED", "A target node is drained", "Resume it when the work is done."},
	{"TARGET_UNSERVED", "A published volume is not served",
	 "Start a target node, or restore the SDSs that are down."},
	{"TARGET_GROUP_NO_STANDBY", "A host group has only one target node",
	 "Add a second node, or a network that it has a portal in, to the group."},
	{"TARGET_PORTAL_DOWN", "No node holds a floating portal",
	 "Remove the cause named here, or the floating portal."},
	{"TARGET_PORTAL_NO_STANDBY", "A floating portal cannot move",
	 "Remove the cause named here on a second target node."},
	{"TARGET_PORTAL_CONFLICT", "Another machine uses a floating portal's address",
	 "Give that machine or the floating portal another address."},
	{"TARGET_HOST_STRANDED", "A host does not reach its volume's owner",
	 "Repair the host's path to that node, or move the volume to a node that all hosts reach."},
	{"VOLUME_BACKUP_OVERDUE", "A backup is overdue",
	 "Check the policy and its backup target, then start a backup."},
	{"VOLUME_BACKUP_INCOMPLETE", "A backup lacks data",
	 "Bring back or overwrite the unreadable blocks, then start a backup."},
	{"VOLUME_NOT_BACKED_UP", "A recreated volume has no backups",
	 "Add it to a snapshot policy that has a backup target."},
	{"BACKUP_FAILED", "A backup failed", "Remove the cause named here, then start a backup."},
	{"BACKUP_TARGET_FAILED", "A backup target is failing",
	 "Remove the cause named here; the work is retried by itself."},
	{"BACKUP_DAMAGED", "Backups are damaged",
	 "Check the storage and verify again. If they stay damaged, repair the target and delete them."},
	{"BACKUP_MISSING", "Backups have disappeared",
	 "Bring their files back and verify, or accept the loss by repairing the target."},
	{"BACKUP_HOLDS_SPACE", "The base of a backup holds space",
	 "Get the backups running again, or delete the snapshot."},
	{"SDR_DOWN", "No replication daemon runs",
	 "Start `ashlar-sdr`. Until then no recovery point is sent or received."},
	{"PEER_UNREACHABLE", "A peer is unreachable",
	 "Check the link and its `ashlar-sdr`. Promote a group only in a disaster."},
	{"REPLICATION_RPO_VIOLATED", "Replication is behind its RPO",
	 "Fix the group's error, or raise the bandwidth or the RPO."},
	{"REPLICATION_STALLED", "Replication is stalled",
	 "Remove the cause named here; the transfer is retried by itself."},
	{"REPLICATION_CONFLICT", "Both clusters are the source",
	 "Fail back on the cluster whose data is to be replaced."},
	{"PEER_ONE_WAY", "A peer cannot connect to this cluster",
	 "Open the link in both directions before a failover."},
	{"REPLICATION_DIFFERS", "A replica differed from its source",
	 "The next recovery point repairs it. Then verify the group again on its source."},
	{"REPLICATION_VERIFY_STALLED", "A verification is stalled",
	 "Remove the cause named here; it continues by itself."},
	{"REPLICATION_POINTS_DAMAGED", "Recovery points may be damaged",
	 "Let the full copy complete."},
	{"REPLICATION_VOLUME_UNPROTECTED", "A volume is no longer replicated",
	 "Add it to its group again on the source, or accept that by removing it."},
	{"REPLICATION_NAME_TAKEN", "A replica has another name",
	 "Rename or delete the volume that has its name."},
	{"REPLICATION_LABELS_OMITTED", "Labels are not replicated",
	 "Remove some labels of the group's volumes."},
	{"REPLICATION_HOLDS_SPACE", "Recovery points fill a pool",
	 "Add devices, or run the command named here."},
	{"UNMAP_PENDING", "An unmap is not confirmed", "Restore the SDSs that are down."},
	{"MDM_NO_LEADER", "No MDM leads",
	 "Start `ashlar-mdm` on the hosts that are down, or repair the network between them."},
	{"UNKNOWN", "The MDM reports a problem", ""},
};

/* "MDM_PATH_DOWN" becomes "MDM path down". */
static void words_of(const char *code, char *text, size_t room)
{
	size_t length;

	snprintf(text, room, "%s", code);
	for (char *word = text; *word; word += length) {
		char padded[16];

		length = strcspn(word, "_");
		snprintf(padded, sizeof(padded), " %.*s ", length < 8 ? (int)length : 8, word);
		for (size_t i = word == text; i < length; i++)
			if (!strstr(" API CA MDM PG RPO SDC SDS ", padded))
				word[i] = (char)tolower((unsigned char)word[i]);
		if (word[length])
			word[length++] = ' ';
	}
}

void health_advise(const char *code, size_t causes, Pb__Alert *alert)
{
	char words[100], title[200];
	const char *known = words;

	words_of(code, words, sizeof(words));
	for (size_t i = 0; i < sizeof(advice) / sizeof(advice[0]); i++) {
		if (strcmp(advice[i].code, code) != 0)
			continue;
		known = advice[i].title;
		alert->next_step = ash_xstrdup(alert->drill && strcmp(code, "DRILL_RUNNING") != 0
						       ? "A drill causes this, and will end it."
						       : advice[i].next_step);
	}
	if (causes > 1)
		snprintf(title, sizeof(title), "%s (%zu alerts)", known, causes);
	alert->title = ash_xstrdup(causes > 1 ? title : known);
}
