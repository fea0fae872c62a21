// SPDX-License-Identifier: MIT
#include "mdm/shell/identity.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <grp.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "common/base/clean.h"
#include "common/base/mdm_identity.h"
#include "common/base/size.h"
#include "common/base/uuid.h"
#include "common/io/host/state_file.h"

#define LOCK_WAIT_MS 3000u
#define DIR_MODE 0750u

static struct ash_state_dir state_of(const char *dir)
{
	return (struct ash_state_dir){.path = dir, .flag = "--state-dir", .mode = DIR_MODE};
}

static bool parse_member(const char *text, struct mdm_first_member *m)
{
	unsigned long long id;
	char role[16];

	if (sscanf(text, "%llu %15s %63s %63s %63s", &id, role, m->name, m->client, m->raft) != 5)
		return false;
	m->id = id;
	m->tie_breaker = !strcmp(role, "tie-breaker");
	return id != 0;
}

static bool parse(struct mdm_identity *who, const struct ash_conf *conf)
{
	const char *text = ash_conf_get(conf, "system", NULL);
	uint64_t lease_ms;

	if (ash_uuid_parse(ash_conf_get(conf, "uuid", ""), who->uuid) ||
	    ash_u64_parse(ash_conf_get(conf, "id", "0"), 0, UINT64_MAX, &who->id) ||
	    ash_u64_parse(ash_conf_get(conf, "lease", "0"), 0, UINT32_MAX, &lease_ms) ||
	    (text && ash_uuid_parse(text, who->system)))
		return false;
	who->lease_ms = (uint32_t)lease_ms;
	snprintf(who->system_name, sizeof(who->system_name), "%s",
		 ash_conf_get(conf, "system-name", ""));
	who->has_log = !strcmp(ash_conf_get(conf, "has-log", "no"), "yes");
	for (; (text = ash_conf_nth(conf, "member", who->members)); who->members++)
		if (who->members == MDM_FIRST_MEMBERS ||
		    !parse_member(text, &who->member[who->members]))
			return false;
	text = ash_conf_get(conf, "self", NULL);
	if (text && !parse_member(text, &who->self))
		return false;
	who->removed = !strcmp(ash_conf_get(conf, "removed", "no"), "yes");
	for (; (text = ash_conf_nth(conf, "other", who->others_count)) &&
	       who->others_count < MDM_FIRST_MEMBERS;
	     who->others_count++)
		snprintf(who->others[who->others_count], sizeof(who->others[0]), "%s", text);
	return true;
}

static struct ash_error make_new(struct mdm_identity *who, const char *state_dir)
{
	uint64_t random[2];

	if (getrandom(random, sizeof(random), 0) != sizeof(random))
		return ash_error_make(ASH_E_INTERNAL, "getrandom failed");
	ash_uuid_from_random(random[0], random[1], who->uuid);
	return mdm_identity_save(who, state_dir);
}

/* Of an MDM that was somebody. As a new one it would take that over, members and all. */
static bool has_log(const char *state_dir)
{
	DIR *d = opendir(state_dir);
	struct dirent *e;
	bool found = false;

	while (d && !found && (e = readdir(d)))
		found = !strncmp(e->d_name, "raft", 4);
	if (d)
		closedir(d);
	return found;
}

struct ash_error mdm_identity_open(struct mdm_identity *who, const char *state_dir)
{
	const struct ash_state_dir dir = state_of(state_dir);
	struct ash_conf conf = {0};
	char path[ASH_STATE_PATH_BYTES], first[2];
	struct ash_error err = ash_state_open(&dir);

	memset(who, 0, sizeof(*who));
	who->lock_fd = -1;
	if (!ash_failed(&err))
		err = ash_state_lock(&dir, "lock", LOCK_WAIT_MS, &who->lock_fd);
	if (!ash_failed(&err))
		err = ash_state_read(&dir, "identity", first, sizeof(first));
	/* Only where there is none: one that cannot be read now is still ours. */
	if (err.code == ASH_E_NOT_FOUND && has_log(state_dir))
		return ash_error_make(
			ASH_E_STATE,
			"%s/identity is missing, but there is a log; restore it from a "
			"backup, or empty the state directory and add this MDM again",
			state_dir);
	if (err.code == ASH_E_NOT_FOUND)
		return make_new(who, state_dir);
	if (ash_failed(&err))
		return err;
	snprintf(path, sizeof(path), "%s/identity", state_dir);
	err = ash_mdm_identity_load(&conf, path);
	if (err.code == ASH_E_USAGE || (!ash_failed(&err) && !parse(who, &conf)))
		err = ash_error_make(ASH_E_STATE,
				     "%s is damaged; restore it from a backup, or empty the "
				     "state directory and add this MDM again",
				     path);
	ash_conf_done(&conf);
	return err;
}

static void put_member(FILE *f, const char *key, const struct mdm_first_member *m)
{
	fprintf(f, "%s = %llu %s %s %s %s\n", key, (unsigned long long)m->id,
		m->tie_breaker ? "tie-breaker" : "mdm", m->name, m->client, m->raft);
}

static void put_all(FILE *f, const struct mdm_identity *who)
{
	char text[ASH_UUID_TEXT];

	fprintf(f, "uuid = %s\n", ash_uuid_format(who->uuid, text));
	if (who->id) {
		fprintf(f, "id = %llu\n", (unsigned long long)who->id);
		fprintf(f, "system = %s\n", ash_uuid_format(who->system, text));
		fprintf(f, "system-name = %s\n", who->system_name);
	}
	if (who->lease_ms)
		fprintf(f, "lease = %u\n", who->lease_ms);
	if (who->has_log)
		fprintf(f, "has-log = yes\n");
	for (size_t i = 0; i < who->members; i++)
		put_member(f, "member", &who->member[i]);
	if (who->self.id)
		put_member(f, "self", &who->self);
	if (who->removed)
		fprintf(f, "removed = yes\n");
	for (size_t i = 0; i < who->others_count; i++)
		fprintf(f, "other = %s\n", who->others[i]);
}

struct ash_error mdm_identity_save(const struct mdm_identity *who, const char *state_dir)
{
	const struct ash_state_dir dir = state_of(state_dir);
	ash_auto_free char *text = NULL;
	size_t bytes;
	FILE *f = open_memstream(&text, &bytes);

	if (!f)
		return ash_error_make(ASH_E_INTERNAL, "no memory for the identity");
	put_all(f, who);
	if (fclose(f))
		return ash_error_make(ASH_E_INTERNAL, "no memory for the identity");
	return ash_state_write(&dir, "identity", text);
}

struct mdm_first_member *mdm_identity_self(struct mdm_identity *who)
{
	for (size_t i = 0; i < who->members; i++)
		if (who->member[i].id == who->id)
			return &who->member[i];
	return who->self.id ? &who->self : NULL;
}

struct ash_error mdm_become_owner(const char *state_dir)
{
	struct stat st;

	if (geteuid() || stat(state_dir, &st) || !st.st_uid)
		return ash_error_ok();
	if (setgroups(0, NULL) || setgid(st.st_gid) || setuid(st.st_uid))
		return ash_error_make(ASH_E_STATE, "cannot become the owner of %s: %s", state_dir,
				      strerror(errno));
	return ash_error_ok();
}

bool mdm_log_is_there(const char *log_dir)
{
	DIR *dir = opendir(log_dir);
	bool vote = false, entries = false;
	struct dirent *d;

	while (dir && (d = readdir(dir))) {
		vote |= !strncmp(d->d_name, "metadata", 8);
		/* Segments are named by their first entry, or open-N; snapshots snapshot-TERM-...
		 */
		entries |= isdigit((unsigned char)d->d_name[0]) ||
			   !strncmp(d->d_name, "open-", 5) || !strncmp(d->d_name, "snapshot-", 9);
	}
	if (dir)
		closedir(dir);
	return vote && entries;
}

int mdm_log_remove(const char *log_dir)
{
	char path[ASH_STATE_PATH_BYTES];
	DIR *dir = opendir(log_dir);
	struct dirent *d;

	if (!dir)
		return errno == ENOENT ? 0 : -errno;
	while ((d = readdir(dir))) {
		snprintf(path, sizeof(path), "%s/%s", log_dir, d->d_name);
		if (*d->d_name != '.')
			unlink(path);
	}
	closedir(dir);
	return rmdir(log_dir) ? -errno : 0;
}

uint64_t mdm_disk_free(const char *dir)
{
	struct statvfs vfs;

	if (statvfs(dir, &vfs))
		return UINT64_MAX;
	return (uint64_t)vfs.f_bavail * vfs.f_frsize;
}
