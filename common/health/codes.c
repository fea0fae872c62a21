// SPDX-License-Identifier: MIT
#include "common/health/codes.h"

#include <stddef.h>

const struct ash_reason_code ash_reason_codes[] = {
	{.code = "PG_DEGRADED",
	 .meaning = "Fewer in-sync replicas than the pool keeps. With one current replica left, "
		    "another failure can lose data. PGs that are only being compared after a "
		    "[restart](../daily-work/restarts.md#shutting-down-the-cluster) are "
		    "protected.",
	 .action = "Restore the server or device named in the other reasons, or wait for the "
		   "rebuild."},
	{.code = "REBUILD_DELAYED",
	 .meaning = "The grace period is running. The message says if too few fault units are up "
		    "for a rebuild to follow, or if the other devices lack the space to finish "
		    "it.",
	 .action = "Restore the server, or wait. If space is lacking, add devices or free some."},
	{.code = "REBUILD_BLOCKED",
	 .meaning = "Fewer fault units work than the pool has replicas, or there is no space.",
	 .action = "Restore the server, or add devices in another fault unit."},
	{.code = "LATENCY_BOUND_EXCEEDED",
	 .meaning = "Applications exceed the bound of "
		    "[`latency-target`](../tuning/tune-a-rebuild.md#latency-target) on a device "
		    "that copies at only the minimum rate.",
	 .action = "Raise `--max-p99`, lower a high `--min-bandwidth`, or reduce the load."},
	{.code = "PG_UNAVAILABLE",
	 .meaning = "No in-sync replica is online; I/O blocks.",
	 .action = "Restore the SDSs that failed last, or see [Disaster "
		   "recovery](../failures/disaster-recovery.md#loss-of-both-replicas)."},
	{.code = "ACTIVATION_DELAYED",
	 .meaning = "After an outage, unavailable PGs have a current replica that is up, and "
		    "[wait](../daily-work/restarts.md#a-server-that-does-not-return) for a "
		    "missing one. The alert shows the time left.",
	 .action =
		 "Start the missing server, wait, or end the wait with `ashlar pool activate POOL`."},
	{.code = "WRITES_BLOCKED",
	 .meaning =
		 "PGs have fewer current replicas than the pool's [write "
		 "minimum](../concepts/replicas.md#write-minimum). Writes to them wait; reads continue.",
	 .action =
		 "Restore an SDS, end its maintenance, or wait for the rebuild. To accept writes on "
		 "one replica, use `ashlar pool set POOL --min-write-replicas 1`."},
	{.code = "SHARDS_UNAVAILABLE",
	 .title = "Sealed data is unavailable",
	 .next_step = "Restore the SDSs and devices that are down.",
	 .meaning = "[Sealed](../tuning/sealing.md) chunks have fewer readable shards than their "
		    "code needs. Reads of them wait."},
	{.code = "SHARDS_DEGRADED",
	 .title = "Sealed data is degraded",
	 .next_step = "Wait for the repair, or add devices on another SDS.",
	 .meaning = "Sealed chunks lack shards, have too many in one place, or have some on a "
		    "rolled-back device that are not yet verified. During maintenance it is only "
		    "a warning.",
	 .action = "Restore the server or device, or wait for the repair, which needs a server "
		   "without a shard of the chunk."},
	{.code = "SHARDS_LAYOUT_PENDING",
	 .title = "Sealed data is changing its protection",
	 .next_step = "Wait for the data to move.",
	 .meaning = "Sealed chunks survive fewer failures than the pool's settings promise, after "
		    "a change of its code, replicas, sites or fault sets. `ashlar pool show` "
		    "says what they survive now.",
	 .action = "Wait; `ashlar rebuild list` shows progress."},
	{.code = "SHARDS_LOST",
	 .title = "Sealed data is lost",
	 .next_step = "Overwrite it, or restore the volume from a backup.",
	 .meaning = "Sealed chunks of this volume have lost too many shards, and reads of them "
		    "fail; or the removal of this device waits for their unreadable shards.",
	 .action = "Overwrite them or restore the volume; see [unreadable "
		   "blocks](../daily-work/exports.md#unreadable-blocks)."},
	{.code = "SEAL_BEHIND",
	 .title = "Sealing is behind",
	 .next_step = "Remove the cause named here; it continues by itself.",
	 .meaning = "Writes or a merge wait for space, or sealing lacks servers, devices, space "
		    "or memory.",
	 .action = "See [sealing](../tuning/sealing.md#space)."},
	{.code = "SEAL_MEMORY_LOW",
	 .title = "Memory for sealed data and small overlays is running out",
	 .next_step =
		 "Keep fewer snapshots, add servers or memory, or raise the pool's sealing memory.",
	 .meaning =
		 "An SDS uses at least 80% of the memory that it may use for sealed data and "
		 "small overlays, or a snapshot policy is [forecast](../daily-work/snapshots.md#memory) to bring it there. "
		 "Beyond 125%, a pool with `--limit-snapshots on` refuses snapshots and clones. Sealing stops when sealed data alone takes 100%, or both take 150%. From 145%, scattered writes take whole extents.",
	 .action =
		 "Keep fewer snapshots, add servers or memory, or raise [`--seal-memory`](../tuning/sealing.md)."},
	{.code = "POOL_FULL",
	 .title = "A pool is full",
	 .next_step =
		 "Unless they wait for a drill, writes that allocate fail: add devices, or delete volumes and snapshots.",
	 .meaning =
		 "Writes that need new space fail with `ENOSPC`, or [wait for a drill](../failures/drills.md#if-the-pool-fills-up).",
	 .action = "[Add or free capacity](../daily-work/capacity.md)."},
	{.code = "PG_UNPLACED",
	 .title = "A pool is not ready",
	 .next_step = "It needs devices on as many SDSs or fault sets as it has replicas.",
	 .meaning = "Placement needs a fault unit for each replica, and a device at each site.",
	 .action = "Add devices, or bring failed ones back; placement follows within moments."},
	{.code = "POOL_SINGLE_FAULT_UNIT",
	 .title = "A pool has one working fault unit",
	 .next_step = "Restore or add devices on another SDS or fault set."},
	{.code = "MAINTENANCE_BLOCKED",
	 .meaning = "No other fault unit has space for an extra replica during protected "
		    "maintenance; the SDS stays in use.",
	 .action = "Add devices, or exit and re-enter without `--protected`."},
	{.code = "PG_LAYOUT_PENDING",
	 .title = "A pool is changing its replicas",
	 .next_step = "Wait for the data to move.",
	 .meaning = "PGs have yet to follow a change of [replicas or "
		    "sites](../concepts/replicas.md).",
	 .action = "Wait; `ashlar rebuild list` shows progress."},
	{.code = "SITE_QUORUM_AT_RISK",
	 .title = "A site failure would end the quorum",
	 .next_step = "Spread the MDMs over three sites.",
	 .meaning = "The MDMs would not survive the loss of a site, or one has no site.",
	 .action = "`ashlar mdm set-site`, or [move an "
		   "MDM](../concepts/replicas.md#stretched-pools)."},
	{.code = "POOL_HIGH",
	 .title = "A pool is filling up",
	 .next_step = "Plan to add devices.",
	 .meaning = "Data and thick reservations passed the warning threshold (80%), or the "
		    "critical one (90%).",
	 .action = "Add capacity. `ashlar system set-alerts` and `ashlar pool set-alerts` change "
		   "the thresholds."},
	{.code = "POOL_NEAR_FULL",
	 .title = "A pool is nearly full",
	 .next_step = "Add devices, or delete volumes and snapshots."},
	{.code = "BLOCKS_LOST",
	 .title = "Blocks are lost",
	 .next_step = "Overwrite them, or restore the volume from a backup.",
	 .meaning = "A read, scrub or rebuild found a block of this volume that no replica can "
		    "supply. Each device remembers up to eight.",
	 .action = "Overwrite it or restore the volume, then scrub the pool to find any others; "
		   "see [unreadable blocks](../daily-work/exports.md#unreadable-blocks)."},
	{.code = "BLOCKS_DIFFERED",
	 .title = "Replicas differed after an outage",
	 .next_step = "Check the ranges that the events name, then acknowledge this alert.",
	 .meaning =
		 "An [advisory](../daily-work/monitoring.md#advisories): no checksum showed which "
		 "version was right. Normal for writes that were unflushed or in flight.",
	 .action = "Otherwise [check the data](../failures/disaster-recovery.md#replicas-that-"
		   "differ-after-a-crash). Then run `ashlar event acknowledge BLOCKS_DIFFERED`."},
	{.code = "CACHES_LOST",
	 .title = "Unflushed writes may be lost",
	 .next_step = "Check the file systems, then acknowledge this alert.",
	 .meaning = "An advisory: all replicas of some PGs lost power, and with it their disks' "
		    "volatile caches.",
	 .action = "Check the file systems, then run `ashlar event acknowledge CACHES_LOST`."},
	{.code = "LOSS_ACCEPTED",
	 .title = "A data loss was accepted",
	 .next_step = "Check the volumes, then acknowledge this alert.",
	 .meaning = "An advisory: an operator gave up a device or a cache, accepted a rollback, or "
		    "recovered the MDMs without some SDSs.",
	 .action = "[Check the volumes](../failures/disaster-recovery.md#after-a-data-loss), then "
		   "run `ashlar event acknowledge LOSS_ACCEPTED`."},
	{.code = "COPIES_DIFFERED",
	 .title = "Replicas have differed",
	 .next_step = "Check the volumes, then acknowledge the outvoted blocks.",
	 .meaning = "A scrub found replicas that differed despite valid checksums, and made them "
		    "equal. The devices keep the versions that lost.",
	 .action = "Check the volumes, then recover or acknowledge the [outvoted "
		   "blocks](../failures/outvoted-blocks.md)."},
	{.code = "COPIES_DIFFER",
	 .title = "Replicas still differ",
	 .next_step = "Acknowledge the outvoted blocks or free space, then scrub the pool again.",
	 .meaning = "A scrub has left replicas unequal, because it could not keep the losing "
		    "version. Reads of those blocks depend on the replica.",
	 .action = "[Make room](../failures/outvoted-blocks.md#if-there-is-no-room), or complete "
		   "the upgrade. Then scrub the pool again."},
	{.code = "SNAPSHOT_POLICY_FAILING",
	 .title = "Scheduled snapshots fail",
	 .next_step = "Remove the cause named here; the next slot is tried anyway.",
	 .meaning = "A [snapshot policy](../daily-work/snapshots.md#policies) missed its last "
		    "snapshot.",
	 .action = "Fix the cause in the message."},
	{.code = "SNAPSHOTS_LEFT_OVER",
	 .title = "Snapshots of deleted volumes remain",
	 .next_step = "Delete them, or rename those that are to stay.",
	 .meaning = "A volume was deleted, so the snapshots of its "
		    "[policy](../daily-work/snapshots.md#policies) no longer expire.",
	 .action = "Delete them, or rename those that are to stay."},
	{.code = "REPLICATION_RPO_VIOLATED",
	 .title = "Replication is behind its RPO",
	 .next_step = "Fix the group's error, or raise the bandwidth or the RPO.",
	 .meaning = "A [replication group](../daily-work/replication.md#monitoring) lags by more "
		    "than its RPO."},
	{.code = "REPLICATION_STALLED",
	 .title = "Replication is stalled",
	 .next_step = "Remove the cause named here; the transfer is retried by itself.",
	 .meaning = "A group cannot take, send or commit a recovery point, or is paused before "
		    "its first.",
	 .action = "Follow the advice in the message."},
	{.code = "REPLICATION_CONFLICT",
	 .title = "Both clusters are the source",
	 .next_step = "Fail back on the cluster whose data is to be replaced.",
	 .meaning = "Both clusters are the source of a group.",
	 .action = "[Fail back](../daily-work/replication.md#failback) one of them."},
	{.code = "REPLICATION_VOLUME_UNPROTECTED",
	 .title = "A volume is no longer replicated",
	 .next_step = "Add it to its group again on the source, or accept that by removing it.",
	 .meaning = "A volume left its group after a promotion or a restore.",
	 .action = "Add it again, or accept that with `ashlar replication remove-volume`."},
	{.code = "REPLICATION_NAME_TAKEN",
	 .title = "A replica has another name",
	 .next_step = "Rename or delete the volume that has its name.",
	 .meaning = "A copy cannot take its source's name, which another volume has.",
	 .action = "Rename or delete that volume, or rename the copy."},
	{.code = "REPLICATION_LABELS_OMITTED",
	 .title = "Labels are not replicated",
	 .next_step = "Remove some labels of the group's volumes.",
	 .meaning = "A volume's labels exceed [a limit](../daily-work/replication.md#limits) and "
		    "are not replicated."},
	{.code = "REPLICATION_HOLDS_SPACE",
	 .title = "Recovery points fill a pool",
	 .next_step = "Add devices, or run the command named here.",
	 .meaning = "A source's recovery points hold space in a full pool.",
	 .action = "Add devices, or run the command in the message."},
	{.code = "REPLICATION_POINTS_DAMAGED",
	 .title = "Recovery points may be damaged",
	 .next_step = "Let the full copy complete.",
	 .meaning = "A [data loss](../failures/disaster-recovery.md#after-a-data-loss) in either "
		    "cluster may have damaged the newest recovery point."},
	{.code = "REPLICATION_DIFFERS",
	 .title = "A replica differed from its source",
	 .next_step = "The next recovery point repairs it. Then verify the group again on its "
		      "source.",
	 .meaning = "A [verification](../daily-work/replication.md#verification) found "
		    "differences between a group's source and target.",
	 .action = "The next point repairs them. Check the hardware of both clusters, and verify "
		   "again."},
	{.code = "REPLICATION_VERIFY_STALLED",
	 .title = "A verification is stalled",
	 .next_step = "Remove the cause named here; it continues by itself.",
	 .meaning = "A verification waits for unavailable PGs, makes no progress or has failed "
		    "three times in a row, or the peer does not support it.",
	 .action = "Follow the advice in the message."},
	{.code = "PEER_ONE_WAY",
	 .title = "A peer cannot connect to this cluster",
	 .next_step = "Open the link in both directions before a failover.",
	 .meaning = "A peer answers but does not connect to this cluster, which prevents a "
		    "planned failover.",
	 .action = "See `ashlar peer list` on that cluster."},
	{.code = "PEER_UNREACHABLE",
	 .title = "A peer is unreachable",
	 .next_step = "Check the link and its `ashlar-sdr`. Promote a group only in a disaster.",
	 .meaning = "No daemon of a peer cluster answers, or it refuses this cluster."},
	{.code = "VOLUME_BACKUP_OVERDUE",
	 .title = "A backup is overdue",
	 .next_step = "Check the policy and its backup target, then start a backup.",
	 .meaning = "The volume's last good "
		    "[backup](../daily-work/backup.md#monitoring-and-verification) is too old. "
		    "Beyond eight volumes, the policy is named."},
	{.code = "VOLUME_BACKUP_INCOMPLETE",
	 .title = "A backup lacks data",
	 .next_step = "Bring back or overwrite the unreadable blocks, then start a backup.",
	 .meaning = "Its newest backup has zeros for unreadable blocks, or is of a damaged or "
		    "incomplete snapshot.",
	 .action = "Repair the volume, and start a backup."},
	{.code = "VOLUME_NOT_BACKED_UP",
	 .title = "A recreated volume has no backups",
	 .next_step = "Add it to a snapshot policy that has a backup target.",
	 .meaning = "It has no policy, but was undeleted after it had backups, or has the former "
		    "name of a volume that had them.",
	 .action = "Add it to the policy. If it needs no backups, remove it again."},
	{.code = "BACKUP_FAILED",
	 .title = "A backup failed",
	 .next_step = "Remove the cause named here, then start a backup.",
	 .meaning = "The policy's last backup failed or was cancelled, or it lacks the named "
		    "volume.",
	 .action = "Remove the cause, and start a backup."},
	{.code = "BACKUP_TARGET_FAILED",
	 .title = "A backup target is failing",
	 .next_step = "Remove the cause named here; the work is retried by itself.",
	 .meaning = "A target's setup, expiry, check, verification or pruning failed, its work is "
		    "stalled, or no daemon runs.",
	 .action = "Remove the cause; the work is retried."},
	{.code = "BACKUP_DAMAGED",
	 .title = "Backups are damaged",
	 .next_step = "Check the storage and verify again. If they stay damaged, repair the target "
		      "and delete them.",
	 .meaning = "The target has backups that cannot be restored, or a restore has met damage "
		    "that is not verified yet.",
	 .action = "See [verification](../daily-work/backup.md#monitoring-and-verification)."},
	{.code = "BACKUP_MISSING",
	 .title = "Backups have disappeared",
	 .next_step = "Bring their files back and verify, or accept the loss by repairing the "
		      "target.",
	 .meaning = "Backups have disappeared from the target without an expiry or a deletion. "
		    "Nothing expires, and no space is freed.",
	 .action = "See [missing backups](../daily-work/backup.md#missing-backups)."},
	{.code = "BACKUP_HOLDS_SPACE",
	 .title = "The base of a backup holds space",
	 .next_step = "Get the backups running again, or delete the snapshot.",
	 .meaning = "A nearly full pool has an expired snapshot that is the base of the next "
		    "backup."},
	{.code = "SDR_DOWN",
	 .title = "No replication daemon runs",
	 .next_step = "Start `ashlar-sdr`. Until then no recovery point is sent or received.",
	 .meaning = "The cluster has peers, but no running replication daemon."},
	{.code = "MAPPING_STILL_SHARED",
	 .title = "A volume with one host is still shared",
	 .next_step = "Make its mapping exclusive.",
	 .meaning = "A volume's only mapping is still shared, as after a live migration, so it "
		    "has no [nearest reads](../tuning/nearest-reads.md).",
	 .action = "[End sharing](../daily-work/volumes.md#ending-sharing)."},
	{.code = "VTREE_SKEW",
	 .meaning = "A vtree has so many layers that it can fill devices unevenly.",
	 .action = "Move clones out with `ashlar volume copy`."},
	{.code = "POOL_CANNOT_REBUILD",
	 .title = "A pool could not rebuild after a failure",
	 .next_step = "Add devices in other fault units, or free space.",
	 .meaning = "With its present data, the pool could not rebuild one of its fault units: it "
		    "lacks space or a further fault unit.",
	 .action = "Add devices or free space; see [what "
		   "if](../tuning/rebuild-planning.md#what-if-this-fails)."},
	{.code = "POOL_SPARE_LOW",
	 .title = "Spare capacity is low",
	 .next_step =
		 "Raise a fixed spare, or add devices. For an automatic spare, wait or free space, as the message says.",
	 .meaning = "Once the pool is full, its largest fault unit, second replicas after a site "
		    "loss, or the shards of a code that uses every server or that small servers "
		    "limit, could not be fully rebuilt."},
	{.code = "POOL_SPARE_SPENT",
	 .title = "Spare capacity is in use",
	 .next_step = "Restore or replace the lost devices.",
	 .meaning = "The spare replaces lost devices, so another loss may not be fully rebuilt."},
	{.code = "POOL_TOO_FEW_PGS",
	 .title = "A pool has too few PGs",
	 .next_step = "Raise the pool's PG count.",
	 .meaning = "Devices hold too few replicas to fill evenly.",
	 .action = "[Raise the PG count](../daily-work/migration.md#growing-the-pg-count)."},
	{.code = "PG_GROWTH_WAITING",
	 .title = "A PG split is waiting",
	 .next_step = "Remove the cause named here; it continues by itself.",
	 .meaning = "A [PG split or a migration](../daily-work/migration.md) waits for an older "
		    "client, unavailable PGs or capacity.",
	 .action = "Fix the cause in the message; it continues automatically."},
	{.code = "MIGRATION_WAITING",
	 .title = "A migration is waiting",
	 .next_step = "Remove the cause named here, or cancel the migration."},
	{.code = "SDS_DOWN",
	 .meaning = "Its process exited, or heartbeats stopped.",
	 .action = "Check `systemctl status ashlar-sds` and the log, then see [A server "
		   "died](../failures/a-server-died.md)."},
	{.code = "FAULT_SET_DOWN",
	 .meaning = "All SDSs of a fault set or site are down, and it has more than one.",
	 .action = "Check its power and network first."},
	{.code = "SITE_DOWN"},
	{.code = "DRILL_RUNNING",
	 .title = "A drill is running",
	 .next_step = "Wait for its end, or abort it.",
	 .meaning =
		 "A [drill](../failures/drills.md) or rehearsal is running. The reasons that it causes "
		 "carry its number.",
	 .action = "Wait, or run `ashlar drill abort`."},
	{.code = "SERVER_HELD",
	 .title = "A server is held",
	 .next_step =
		 "When it is back, end its maintenance or release it, unless an operation holds it.",
	 .meaning = "A server is [held](../daily-work/servers.md#stopping-a-server), so safety "
		    "checks count it as absent.",
	 .action =
		 "When it is back, run `ashlar server exit-maintenance NAME`, or after `can-stop --hold`, `ashlar server release NAME`."},
	{.code = "OPERATION_PAUSED",
	 .title = "An operation is paused",
	 .next_step = "Remove the cause named here and resume it, or cancel it.",
	 .meaning = "An [operation](../daily-work/servers.md#operations) was paused, or one of "
		    "its steps was refused.",
	 .action = "Remove the cause in the message, and run `ashlar operation resume ID`."},
	{.code = "SDS_UNRESPONSIVE",
	 .meaning = "The SDS is not reporting but has not been failed yet, as just after a start "
		    "of the MDMs.",
	 .action = "Wait a few seconds: it reports or becomes `SDS_DOWN`."},
	{.code = "SHUTDOWN_PENDING",
	 .meaning = "A [cluster shutdown](../daily-work/restarts.md#shutting-down-the-cluster) "
		    "has suspended SDS failover; I/O to the PGs of a stopped SDS blocks.",
	 .action = "Stop the other servers, or run `ashlar system shutdown --cancel`."},
	{.code = "SDS_STOPPED"},
	{.code = "CLIENT_STALLED",
	 .title = "A client's I/O is stalled",
	 .next_step = "Remove the cause named here. The I/O resumes by itself.",
	 .meaning = "A request of this client has waited for over 5 s, and I/O still waits. Up to "
		    "eight clients are named. If another alert explains the stall, this is one of "
		    "its effects.",
	 .action = "[Explain the stall](../failures/stalls.md) with `ashlar stall list`."},
	{.code = "PATH_DOWN",
	 .title = "A network path is down",
	 .next_step = "Find the link with `ashlar path list`. Traffic returns by itself.",
	 .meaning = "Network paths to or from the named SDS or SDC have failed.",
	 .action = "Find them with `ashlar path list` and check the link. Traffic returns "
		   "automatically."},
	{.code = "PATH_DEMOTED",
	 .title = "A network path is slow or loses packets",
	 .next_step = "Find the link with `ashlar path list`, and check its cable and switch port.",
	 .meaning = "Paths to or from the named SDS or SDC are [slow or "
		    "lossy](../installing/networking.md#slow-and-lossy-paths), and traffic avoids "
		    "them.",
	 .action = "Find them with `ashlar path list`; check the cable, the transceivers and the "
		   "switch port's error counters."},
	{.code = "RDMA_FALLBACK",
	 .title = "Hosts use TCP instead of RDMA",
	 .next_step =
		 "Find them with `ashlar path list`, and run `ashlar host check` there. If a host "
		 "is meant to use TCP, set its transport to tcp.",
	 .meaning = "Hosts that are set up for RDMA have [fallen "
		    "back](../installing/networking.md#fallback-to-tcp) to TCP. I/O continues."},
	{.code = "PATH_MTU_MISMATCH",
	 .title = "MTUs differ on a path",
	 .next_step = "Compare the MTU of the host and its switch port.",
	 .meaning = "Small packets pass on a path and full-size packets do not."},
	{.code = "SDS_NOT_LISTENING",
	 .title = "An SDS cannot listen",
	 .next_step = "Configure the address on the host, or free the port.",
	 .meaning = "The SDS cannot listen on an added address, or its host lacks the primary "
		    "one.",
	 .action = "Configure the address on the host, free the port, or remove the address."},
	{.code = "SDS_LINK_BROKEN",
	 .meaning = "Two SDSs do not reach each other. A PG on both loses a replica when I/O "
		    "needs the link.",
	 .action = "Check cables, switches and firewalls between the two."},
	{.code = "SDS_CLONE",
	 .meaning = "A warning: a second server with this SDS's identity is being refused.",
	 .action =
		 "[Stop the clone](../failures/disaster-recovery.md#cloned-or-rolled-back-server)."},
	{.code = "SDS_DISSENTS",
	 .meaning =
		 "A server with this SDS's identity knows a map that the MDM lacks. No PG of its protection domain is activated or rebuilt.",
	 .action =
		 "[Start the original, declare the clone, or restore the MDM](../failures/disaster-recovery.md#a-server-that-knows-a-newer-map)."},
	{.code = "SDS_PARTITIONED",
	 .meaning = "The SDS reaches the MDM but not its peers. Its replicas are out of service, "
		    "except where it has a PG's only in-sync replica; the message counts those "
		    "PGs.",
	 .action = "Check cables, switches, firewalls and the MTU. It rejoins automatically. Do "
		   "not remove it while it has such PGs."},
	{.code = "SDS_SLOW",
	 .title = "An SDS is slow",
	 .next_step = "Check its CPU load and network before its devices are evicted.",
	 .meaning = "The SDS responds at least ten times slower than its peers.",
	 .action = "Check its CPU load and network. Its devices are "
		   "[sidelined](../failures/slow-devices.md), and later evicted."},
	{.code = "CACHE_SIDELINED",
	 .meaning = "The device is [sidelined](../failures/slow-devices.md) because its cache SSD "
		    "is slow.",
	 .action = "Remove the cache, and replace the SSD."},
	{.code = "SDS_SIDELINED",
	 .meaning = "It is slow, so it has [given up](../failures/slow-devices.md) its primaries, "
		    "and the replicas that can be spared.",
	 .action = "Repair or replace it. It returns after a successful trial, or with `ashlar "
		   "device readmit`."},
	{.code = "DEVICE_SIDELINED"},
	{.code = "SDS_UNREGISTERED",
	 .title = "An SDS has not connected",
	 .next_step = "Start `ashlar-sds` on it, and compare its address with `--listen`.",
	 .meaning = "The SDS was added but has not connected. Without devices, it is only a "
		    "warning.",
	 .action = "Start it; compare `--address` with its `--listen`."},
	{.code = "SDS_MAINTENANCE",
	 .meaning = "An SDS is in maintenance mode; its PGs may have one replica.",
	 .action = "`ashlar sds exit-maintenance`"},
	{.code = "PG_MAINTENANCE"},
	{.code = "DEVICE_NOT_ADDED",
	 .title = "A device could not be added",
	 .next_step =
		 "Remove the cause named here, or remove the device's record and add it again.",
	 .meaning = "A warning: the SDS could not format a new device, which holds no data.",
	 .action = "Remove it, and add it with the right path."},
	{.code = "DEVICE_FAILED",
	 .meaning = "The device returned errors, hung, disappeared or has [damaged "
		    "metadata](../failures/disaster-recovery.md#damaged-disk), or its write-back "
		    "cache was [removed by force](../tuning/cache.md#after-a-forced-removal).",
	 .action = "Follow the message, or [replace it](../failures/replace-a-disk.md). It "
		   "returns automatically if it can be reopened."},
	{.code = "DEVICE_ROLLED_BACK",
	 .meaning = "The disk is an older image of the device.",
	 .action = "[Start the original or accept the "
		   "rollback](../failures/disaster-recovery.md#cloned-or-rolled-back-server)."},
	{.code = "DEVICE_EVICTED",
	 .meaning = "The device exceeded the error or latency threshold.",
	 .action = "[Replace or readmit "
		   "it](../failures/replace-a-disk.md#bad-blocks-and-eviction)."},
	{.code = "DEVICE_ERRORS",
	 .title = "A device has errors",
	 .next_step = "Watch it, or replace it. It is evicted at the pool's threshold.",
	 .meaning = "The device has recent errors or high latency, but is in service.",
	 .action = "Watch it; it is evicted at the threshold."},
	{.code = "DEVICE_SLOW",
	 .title = "A device is slow",
	 .next_step = "Watch it, or replace it. It is evicted at the pool's threshold."},
	{.code = "DEVICE_DOWN",
	 .meaning = "The device's SDS is down or cannot find it.",
	 .action = "Check the path and `--devices`."},
	{.code = "CACHE_FAILED",
	 .title = "An SSD cache has failed",
	 .next_step = "Restore the SSD, or remove the cache.",
	 .meaning = "An SSD cache has failed, hangs or is "
		    "[damaged](../tuning/cache.md#bad-blocks). One reason names all its devices, "
		    "and replaces their `DEVICE_FAILED`; its object is the first of them.",
	 .action = "[Restore or give up the SSD](../tuning/cache.md#losing-a-write-back-cache). "
		   "The disks are sound."},
	{.code = "CACHE_ERRORS",
	 .title = "An SSD cache has bad blocks",
	 .next_step = "Remove the cache, then replace the SSD.",
	 .meaning = "A cache's SSD has [bad blocks](../tuning/cache.md#bad-blocks)."},
	{.code = "CACHE_FILE_DELETED",
	 .title = "A cache's file was deleted",
	 .next_step = "Remove the cache before its SDS stops.",
	 .meaning = "The file was deleted while in use, and is lost when its SDS stops.",
	 .action = "Remove the cache or device first."},
	{.code = "DEVICE_FILE_DELETED"},
	{.code = "DISK_PATH_REUSED",
	 .meaning = "The last path of a missing disk or SSD now belongs to one that is in use.",
	 .action = "Identify the missing one by its serial number, not by that path."},
	{.code = "DEVICE_REMOVAL_BLOCKED",
	 .title = "A device cannot be removed",
	 .next_step = "Add devices, delete volumes, or cancel the removal.",
	 .meaning = "Thick reservations need its capacity, or the other devices have no room for "
		    "its replicas."},
	{.code = "MDM_UNREACHABLE",
	 .title = "An MDM is down",
	 .next_step = "Another MDM failure can end the quorum. Start `ashlar-mdm` on that host. If "
		      "the host is lost, replace its server or its MDM.",
	 .meaning = "A member is down; the quorum is at risk.",
	 .action = "Start or [replace it](../daily-work/mdms.md#replacing-an-mdm)."},
	{.code = "MDM_PATH_DOWN",
	 .meaning = "The leader cannot reach one of a member's Raft addresses; the others work.",
	 .action = "Check that network on both hosts."},
	{.code = "MDM_JOINING",
	 .title = "An MDM is joining",
	 .next_step = "Wait. If it lasts, check that `ashlar-mdm` runs there and that no firewall "
		      "blocks it.",
	 .meaning = "A new member is catching up or unreachable.",
	 .action = "Wait, start it, or use `ashlar mdm remove`."},
	{.code = "MDM_LEAVING",
	 .meaning = "The membership change is incomplete.",
	 .action = "Keep the removed members running."},
	{.code = "MDM_QUORUM_AT_RISK",
	 .title = "One failure would end the quorum",
	 .next_step = "Run at least three MDMs, each in another fault unit.",
	 .meaning = "The hosts of one fault unit also run the majority of the MDMs, or all "
		    "managers."},
	{.code = "MDM_EVEN_COUNT",
	 .title = "The number of MDMs is even",
	 .next_step = "Add or remove one.",
	 .meaning = "Two or four members tolerate no more failures than one or three."},
	{.code = "MDM_SINGLE_MANAGER",
	 .meaning = "Only one manager remains; its loss stops all changes.",
	 .action = "Swap a tie-breaker for a manager with `ashlar mdm switch`."},
	{.code = "MDM_TIE_BREAKER_LEADER",
	 .meaning = "No manager is reachable and current.",
	 .action = "Restore a manager."},
	{.code = "AGENT_DOWN",
	 .title = "A server's agent is not connected",
	 .next_step = "Start `ashlar-agent` on it.",
	 .meaning = "A server's [agent](../installing/agent.md) has been silent for 90 s. I/O is "
		    "not affected.",
	 .action = "Start `ashlar-agent`, or forget the server."},
	{.code = "AGENT_FAILING",
	 .title = "A server's agent has a problem",
	 .next_step = "Remove the cause named here; the cluster keeps trying.",
	 .meaning = "An agent cannot inspect its server, an assigned daemon cannot join, a daemon "
		    "fails to start, or an enabled gateway, replication daemon or SNMP subagent is "
		    "not running. Or the server has another address now, or an MDM that is no "
		    "member.",
	 .action = "Remove the cause that it names; the cluster keeps trying."},
	{.code = "DISK_PATH_CHANGED",
	 .title = "A device's disk has another path",
	 .next_step = "Tell the cluster its path.",
	 .meaning = "A device is down, and its server's agent sees its disk at another path.",
	 .action = "Run the `device move` command in the message."},
	{.code = "DISK_FAILING",
	 .title = "A disk predicts its failure",
	 .next_step = "Replace it.",
	 .meaning = "A disk [predicts its failure](../daily-work/disks.md#health-and-wear), has "
		    "bad sectors, or has used 90% of its endurance.",
	 .action = "Replace it."},
	{.code = "DISK_BAD_SECTORS",
	 .title = "A disk has bad sectors",
	 .next_step = "Plan its replacement."},
	{.code = "DISK_WORN",
	 .title = "A disk is nearly worn out",
	 .next_step = "Plan its replacement."},
	{.code = "SERVER_SPACE_LOW",
	 .title = "A server's system disk is nearly full",
	 .next_step = "Free some space on it.",
	 .meaning = "An agent finds less than 1 GiB, and less than a quarter, free for "
		    "`/var/lib/ashlar`."},
	{.code = "KERNEL_MODULE_MISSING",
	 .title = "A host's kernel client is not built for its next boot",
	 .next_step = "Run `ashlar host check --role sdc` on it before it reboots.",
	 .meaning = "A host uses the kernel client, but its release's module is not built for the "
		    "running kernel or a newer one."},
	{.code = "KERNEL_MODULE_OUTDATED",
	 .title = "A host still runs an older kernel module",
	 .next_step = "Reboot it when convenient.",
	 .meaning = "A host still runs the module of an older release.",
	 .action = "[Reboot it](../installing/upgrade.md#the-kernel-client) when convenient."},
	{.code = "RELEASES_MIXED",
	 .title = "The servers have different releases",
	 .next_step = "Upgrade the older ones.",
	 .meaning = "Servers with agents have different releases or revisions installed, and no "
		    "upgrade is running.",
	 .action = "[Upgrade](../installing/upgrade.md) the older ones."},
	{.code = "GATEWAY_CERTIFICATE",
	 .title = "The console's certificate needs renewal",
	 .next_step = "Replace it, and restart the gateway.",
	 .meaning = "A gateway's HTTPS certificate has expired, or does within 30 days."},
	{.code = "SCRUB_WINDOW_SHORT",
	 .title = "A scrub window is too short",
	 .next_step = "Widen it, or raise the scrub's bandwidth or interval.",
	 .meaning = "A pool's [time window](../daily-work/disks.md#time-windows) is too short for "
		    "its work.",
	 .action = "Widen it."},
	{.code = "SEAL_WINDOW_SHORT",
	 .title = "A sealing window is too short",
	 .next_step = "Widen it."},
	{.code = "GUARANTEE_MISSED",
	 .title = "A volume gets less than its minimum IOPS",
	 .next_step = "Look for a slow device or network, or guarantee less.",
	 .meaning = "A volume has recently had less than its [minimum "
		    "IOPS](../tuning/classes.md#monitoring). Up to eight volumes are named."},
	{.code = "GUARANTEE_UNSUPPORTED",
	 .title = "A client cannot use a volume's minimum IOPS",
	 .next_step = "Update the client and its kernel module.",
	 .meaning = "A volume with a minimum is used by a client older than 0.6.0."},
	{.code = "GUARANTEE_OVERBOOKED",
	 .title = "A pool guarantees more IOPS than its budget",
	 .next_step = "Change the classes of its volumes, or raise the budget.",
	 .meaning = "Replication or an MDM restore has raised a pool's minimums above its budget."},
	{.code = "CLOCK_SKEW",
	 .title = "The MDM leader's clock is wrong",
	 .next_step = "Correct it, or see `ashlar clock accept --help`.",
	 .meaning = "The MDM leader's clock is more than 5 minutes from cluster time, and is "
		    "ignored.",
	 .action = "Correct it, or [accept it](../concepts/clocks.md#resolving-skew)."},
	{.code = "BACKUP_OUTDATED",
	 .meaning = "The last MDM backup predates the current CA.",
	 .action = "Run `ashlar mdm backup FILE`."},
	{.code = "MDM_BACKUP_LATE",
	 .meaning = "No server has stored the latest [automatic MDM "
		    "backup](../failures/disaster-recovery.md#backing-up-the-mdm-state).",
	 .action = "Start the agents, or free space on their system disks."},
	{.code = "CREDENTIAL_DROPPED",
	 .meaning = "A node or script missed a forced CA rotation.",
	 .action = "Enrol it again, or revoke it."},
	{.code = "CA_ROTATION_PENDING",
	 .meaning = "The old CA stays valid until every node and script has renewed its "
		    "credentials.",
	 .action = "Start or revoke the [absent ones](../installing/security.md#rotation)."},
	{.code = "MDM_NO_LEADER",
	 .title = "No MDM leads",
	 .next_step =
		 "Start `ashlar-mdm` on the hosts that are down, or repair the network between "
		 "them.",
	 .meaning =
		 "No volume can be opened. I/O to open volumes continues without failover or administration.",
	 .action = "[Restore the quorum](../failures/disaster-recovery.md#loss-of-mdm-quorum)."},
	{.code = "MDM_OUTDATED",
	 .title = "The MDM is outdated",
	 .next_step =
		 "If other MDMs have the current state, stop this one. If clones of SDSs are connected, stop them and restart this MDM. Otherwise it was reverted: see `ashlar mdm restore --help`.",
	 .meaning = "The MDM that answers lacks changes that others know, and serves no requests.",
	 .action =
		 "[Stop the clones](../failures/disaster-recovery.md#a-server-that-knows-a-newer-map), or [restore the MDM](../failures/disaster-recovery.md#without-a-backup-file)."},
	{.code = "DATA_KEYS_PENDING",
	 .meaning = "A [rotation or revocation](../internals/data-authentication.md#rotation) of "
		    "data keys is incomplete, so old keys may still work.",
	 .action = "Reconnect the named nodes to the MDM, or run `ashlar security rotate "
		   "--force`."},
	{.code = "PLAINTEXT_CONNECTIONS",
	 .meaning = "[Encryption](../installing/security.md#encryption-in-transit) is preferred, "
		    "but the named senders cannot encrypt.",
	 .action = "Follow `ashlar security status`, or accept a client with `ashlar security "
		   "encrypt --except NAME`."},
	{.code = "PLAINTEXT_REFUSED",
	 .meaning = "Encryption is required, so the I/O of the named senders waits.",
	 .action = "The same."},
	{.code = "SDC_AGENT_MISSING",
	 .title = "A kernel client waits for its agent",
	 .next_step = "Restart `ashlar-sdc` on that host.",
	 .meaning = "The named kernel client needs `ashlar-sdc` for an [encrypted "
		    "connection](../attaching/kernel-client.md#encryption), and its I/O may wait. "
		    "The warning ends about 15 s after the cause."},
	{.code = "ENCRYPTION_INACTIVE",
	 .meaning = "The MDM was restored without its keys, so the encryption policy is not in "
		    "force.",
	 .action = "[Secure the cluster](../installing/security.md#securing-an-existing-cluster) "
		   "again."},
	{.code = "MDM_NOT_LEADER",
	 .meaning = "An MDM other than the leader answered, so usage figures are missing.",
	 .action = "Query the leader."},
	{.code = "SYSLOG_UNREACHABLE",
	 .title = "A syslog server is unreachable",
	 .next_step = "Restore it; the backlog follows by itself.",
	 .meaning = "The leader cannot send to a syslog server."},
	{.code = "API_KEY_EXPIRING",
	 .title = "An API key expires soon",
	 .next_step = "Give its programs a new key, then delete it.",
	 .meaning = "An API key that lasts a week or more is in the last tenth of its lifetime, "
		    "at most 14 days."},
	{.code = "API_KEY_ORPHANED",
	 .title = "The creator of an API key has lost access",
	 .next_step = "Give its programs a new key, then delete it.",
	 .meaning =
		 "The user who created an API key now has fewer rights than the key, or has lost "
		 "access through a directory."},
	{.code = "DIRECTORY_DEGRADED",
	 .title = "A directory server fails or is incomplete",
	 .next_step = "Test the directory to find the server and the step that fails.",
	 .meaning = "One of a directory's servers fails, has none of the granted groups, or fewer "
		    "of them than another server, or the servers disagree about a user.",
	 .action = "[Test it](../daily-work/directory.md#when-logins-fail)."},
	{.code = "DIRECTORY_UNAVAILABLE",
	 .title = "A directory is unavailable",
	 .next_step = "Test it to find the step that fails. Sessions and local users are not "
		      "affected.",
	 .meaning = "The leader can use none of a directory's servers, so its users cannot log "
		    "in.",
	 .action = "[Test it](../daily-work/directory.md#when-logins-fail)."},
	{.code = "SECURITY_EXCEPTIONS",
	 .meaning = "Some callers are admitted without credentials.",
	 .action = "Update them, then use `ashlar exception remove`."},
	{.code = "MAPPING_PROBE_UNSET",
	 .meaning = "An upgraded cluster probes mappings by default.",
	 .action = "[Choose a setting](../attaching/kernel-client.md#probing) for each."},
	{.code = "TARGET_NODE_DOWN",
	 .title = "A target node is down",
	 .next_step = "Start `ashlar-sdt` on it, or remove the node.",
	 .meaning = "A target node sends no heartbeats; other nodes have taken its volumes.",
	 .action = "Start `ashlar-sdt` there, or use `target remove-node`."},
	{.code = "TARGET_NODE_CUT_OFF",
	 .title = "A target node is cut off",
	 .next_step = "Repair its network. Until then the other nodes serve its volumes.",
	 .meaning = "A target node reaches the MDM, but not the SDSs or the hosts. It gets "
		    "volumes only as a last resort.",
	 .action = "Repair its network; the reason then ends by itself."},
	{.code = "TARGET_RDMA_PORTAL_DOWN",
	 .title = "An RDMA portal is down",
	 .next_step = "Check the adapter, its link and its address. The node listens again by "
		      "itself.",
	 .meaning = "An [RDMA portal](../attaching/target-hosts.md#rdma-failures) is not "
		    "listening, usually because no adapter has its address."},
	{.code = "TARGET_NODE_DRAINED",
	 .title = "A target node is drained",
	 .next_step = "Resume it when the work is done.",
	 .meaning = "A target node is drained.",
	 .action = "Use `target resume-node` after its maintenance."},
	{.code = "TARGET_UNSERVED",
	 .title = "A published volume is not served",
	 .next_step = "Start a target node, or restore the SDSs that are down.",
	 .meaning = "No target node serves a published volume. It is brief during a takeover.",
	 .action = "Start a target node, or restore the SDSs that have not fenced the former "
		   "owner."},
	{.code = "TARGET_GROUP_NO_STANDBY",
	 .title = "A host group has only one target node",
	 .next_step = "Add a second node, or a network that it has a portal in, to the group.",
	 .meaning = "The nodes and networks of a [host "
		    "group](../attaching/targets.md#portals-and-the-owner) with volumes exclude "
		    "all target nodes but one.",
	 .action = "Allow a second one with `host-group set`."},
	{.code = "TARGET_PORTAL_DOWN",
	 .title = "No node holds a floating portal",
	 .next_step = "Remove the cause named here, or the floating portal.",
	 .meaning = "No node can hold a [floating "
		    "portal](../attaching/targets.md#floating-portals).",
	 .action = "Remove the cause that it names, or use `target remove-portal`."},
	{.code = "TARGET_PORTAL_NO_STANDBY",
	 .title = "A floating portal cannot move",
	 .next_step = "Remove the cause named here on a second target node.",
	 .meaning = "No other node that is up could take over a floating portal.",
	 .action = "Remove the cause that it names."},
	{.code = "TARGET_PORTAL_CONFLICT",
	 .title = "Another machine uses a floating portal's address",
	 .next_step = "Give that machine or the floating portal another address.",
	 .meaning = "Another machine claimed a floating portal's address in the last 30 s.",
	 .action = "Give one of them another address."},
	{.code = "TARGET_HOST_STRANDED",
	 .title = "A host does not reach its volume's owner",
	 .next_step = "Repair the host's path to that node, or move the volume to a node that all "
		      "hosts reach.",
	 .meaning = "A host reaches a target node, but [not the "
		    "owner](../attaching/targets.md#hosts-that-cannot-reach-an-owner) of its "
		    "volume.",
	 .action = "Repair its path to the owner, or use `target move`."},
	{.code = "SDS_MAP_NOT_SAVED",
	 .title = "An SDS cannot save the cluster map",
	 .next_step = "Free space in its state directory, or repair that disk.",
	 .meaning = "I/O is not affected, but a [restore of the "
		    "MDMs](../failures/disaster-recovery.md#loss-of-every-mdm) relies on these "
		    "copies. The SDS tries again every 5 s."},
	{.code = "UNMAP_PENDING",
	 .title = "An unmap is not confirmed",
	 .next_step = "Restore the SDSs that are down.",
	 .meaning =
		 "Some SDSs have not confirmed an unmap, a move or a change to read-only. An SDS that is down is awaited only while the pool has unavailable PGs.",
	 .action = "Restore them, or use `volume unmap --force` if the client is certainly "
		   "stopped."},
	{.code = "UNKNOWN",
	 .title = "The MDM reports a problem",
	 .next_step = "",
	 .unlisted = true},
	{.code = NULL},
};
