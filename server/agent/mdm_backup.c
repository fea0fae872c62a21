// SPDX-License-Identifier: MIT
/* Keeps the leader's latest backup of the MDM state. The agent cannot read its secrets. */
#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>

#include "common/base/clean.h"
#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/pb.h"
#include "common/io/host/file.h"
#include "common/tls/mdm_backup.h"
#include "server/agent/agent.h"

#define VERIFY_NS 900000000000ull /* for damage that leaves the change time alone */

static const char *backup_path(const struct agent *agent, const char *suffix, char path[PATH_MAX])
{
	snprintf(path, PATH_MAX, "%s/" SERVER_MDM_BACKUP_FILE "%s", agent->state_dir, suffix);
	return path;
}

/* NULL if the file is damaged. */
static Pb__MdmBackupHeader *header_of(const uint8_t *data, size_t bytes)
{
	Pb__MdmBackupFile *file = ash_mdm_backup_unpack(data, bytes);
	Pb__MdmBackupHeader *header = file ? ash_pb_clone(file->header) : NULL;

	ash_pb_free(file);
	return header;
}

/* 0 if the file is missing. */
static uint64_t change_time_ns(const char *path)
{
	struct stat st;

	return stat(path, &st) ? 0 : st.st_ctim.tv_sec * 1000000000ull + st.st_ctim.tv_nsec;
}

void agent_verify_backup(struct agent *agent)
{
	ash_auto_free uint8_t *data = NULL;
	char path[PATH_MAX];
	uint64_t changed_ns = change_time_ns(backup_path(agent, "", path));
	size_t bytes;

	if (changed_ns == agent->backup_changed_ns && ash_clock_ns() < agent->backup_due_ns)
		return;
	agent->backup_changed_ns = changed_ns;
	agent->backup_due_ns = ash_clock_ns() + VERIFY_NS;
	ash_pb_free(agent->backup);
	agent->backup = ash_file_read(path, ASH_MDM_BACKUP_MAX_BYTES, &data, &bytes)
				? NULL
				: header_of(data, bytes);
}

static struct ash_error download(struct agent *agent, const Pb__MdmBackupPart *offer, uint8_t *data)
{
	Pb__MdmBackupPart wanted = PB__MDM_BACKUP_PART__INIT;
	Pb__AgentRequest body = PB__AGENT_REQUEST__INIT;
	struct ash_error err = ash_error_ok();

	wanted.id = offer->id;
	body.op = PB__AGENT_OP__AGENT_MDM_BACKUP;
	body.backup_part = &wanted;
	while (wanted.offset < offer->total) {
		Pb__Reply *reply = agent_call(agent, &body, &err);
		const Pb__MdmBackupPart *part = reply ? reply->agent->backup_part : NULL;

		if (!reply)
			return err;
		if (!part || !part->data.len || part->data.len > offer->total - wanted.offset) {
			ash_pb_free(reply);
			return ash_error_make(ASH_E_INVALID, "a part of the backup is malformed");
		}
		memcpy(data + wanted.offset, part->data.data, part->data.len);
		wanted.offset += part->data.len;
		ash_pb_free(reply);
	}
	return ash_error_ok();
}

/* The leader may have been reverted or restored, and then the old backup knows more than it. */
static int set_aside(const struct agent *agent)
{
	char path[PATH_MAX], previous[PATH_MAX];

	if (unlink(backup_path(agent, ".previous", previous)) && errno != ENOENT)
		return -errno;
	return link(backup_path(agent, "", path), previous) && errno != ENOENT ? -errno : 0;
}

static struct ash_error store(struct agent *agent, const Pb__MdmBackupPart *offer,
			      const uint8_t *data)
{
	Pb__MdmBackupHeader *header = header_of(data, offer->total);
	char path[PATH_MAX];
	int rv;

	if (!header)
		return ash_error_make(ASH_E_INVALID, "the backup arrived damaged");
	backup_path(agent, "", path);
	rv = agent->backup && !offer->descends ? set_aside(agent) : 0;
	if (!rv)
		rv = ash_file_replace(path, data, offer->total);
	ash_pb_free(rv ? header : agent->backup);
	if (rv)
		return ash_error_make(ASH_E_STATE, "cannot write %.200s: %s", path, strerror(-rv));
	agent->backup = header;
	return ash_error_ok();
}

void agent_fetch_backup(struct agent *agent, const Pb__MdmBackupPart *offer)
{
	uint8_t *data = offer->total <= ASH_MDM_BACKUP_MAX_BYTES ? malloc(offer->total + 1) : NULL;
	struct ash_error err = data ? download(agent, offer, data)
				    : ash_error_make(ASH_E_CAPACITY, "the backup is too large");

	if (data && !ash_failed(&err))
		err = store(agent, offer, data);
	free(data);
	if (err.code == ASH_E_STALE) /* the next poll brings a newer one */
		return;
	if (ash_failed(&err) && strcmp(err.message, agent->backup_error.message) != 0)
		ash_log(ASH_LOG_WARN, "event=mdm_backup_failed why=\"%s\"", err.message);
	agent->backup_error = err;
}
