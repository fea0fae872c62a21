/* SPDX-License-Identifier: MIT */
/* ashlar-agent: polls the MDM leader, and has ashlar-helper carry out its orders. One thread. */
#ifndef ASHLAR_SERVER_AGENT_AGENT_H
#define ASHLAR_SERVER_AGENT_AGENT_H

#include "common/mgmt/enrol.h"
#include "proto/mgmt/ashlar.pb-c.h"
#include "server/link/link.h"

#define AGENT_MDMS_BYTES 1024

/**
 * struct agent
 * @mdms: the configured addresses, and the members that the leader named last.
 * @reported: the leader has @inventory.
 * @disk_names: a digest of the kernel's list of disks when they were last read.
 * @bundle: the last support bundle, until it has been fetched.
 * @located: the helper's last answer about a path.
 * @backup: the header of the stored MDM backup, or NULL. @backup_error: of the last offer.
 * @backup_changed_ns: the change time of its file when that was read. @backup_due_ns: the next
 * read.
 */
struct agent {
	const char *state_dir, *configured_mdms;
	char mdms[2 * AGENT_MDMS_BYTES], members[AGENT_MDMS_BYTES];
	Pb__Inventory *inventory;
	bool reported;
	uint64_t inspected_s, services_due_ns, health_due_ns;
	uint8_t disk_names[ASH_DIGEST_BYTES];
	Pb__AgentResult *bundle, *located;
	Pb__MdmBackupHeader *backup;
	uint64_t backup_changed_ns, backup_due_ns;
	struct ash_error backup_error;
};

/* main.c. The reply has an AgentReply; NULL and *@ret_err on failure. */
Pb__Reply *agent_call(struct agent *agent, Pb__AgentRequest *body, struct ash_error *ret_err);

/* inventory.c */
void agent_inspect_disks(struct agent *agent);
void agent_inspect_services(struct agent *agent);
/* Repeats the inspections that are due. */
void agent_inspect_due(struct agent *agent);

/* orders.c. Free the result with ash_pb_free(). */
Pb__AgentResult *agent_execute(struct agent *agent, const Pb__AgentOrder *order);

/* mdm_backup.c */
/* Sets agent->backup from the file, if that has changed or was last read long ago. */
void agent_verify_backup(struct agent *agent);
/* Fetches and stores the backup that the leader offers. */
void agent_fetch_backup(struct agent *agent, const Pb__MdmBackupPart *offer);

/* export_auth.c: runs until a stop signal. */
struct ash_error agent_serve_export_auth(const char *mdms, const char *state_dir);

#endif
