// SPDX-License-Identifier: MIT
#include "sdc/export/binding.h"

#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "common/base/uuid.h"
#include "common/io/host/state_file.h"
#include "sdc/lib/client.h"

#define IDENTITY_BYTES 96

void sdc_binding_init_socket(struct sdc_binding *b, const char *socket_path, const char *export)
{
	ash_auto_free char *path = ash_xstrdup(socket_path);
	char file[ASH_STATE_PATH_BYTES];

	snprintf(file, sizeof(file), "%s.%s.binding", basename(path), export);
	*b = (struct sdc_binding){
		.export = export, .dir = ash_xstrdup(dirname(path)), .file = ash_xstrdup(file)};
}

/* Remote clients outlive a reboot of this host, so the file must too. */
void sdc_binding_init_network(struct sdc_binding *b, const char *state_dir, const char *protocol,
			      const char *address, const char *export)
{
	const char *dir = state_dir ? state_dir : SDC_DEFAULT_STATE_DIR;
	char file[ASH_STATE_PATH_BYTES];

	snprintf(file, sizeof(file), "%s-%s.%s.binding", protocol, address, export);
	*b = (struct sdc_binding){
		.export = export, .dir = ash_xstrdup(dir), .file = ash_xstrdup(file)};
}

/* A read-only or full directory must not keep a volume from being served. */
static void record(struct sdc_binding *b, const struct ash_state_dir *dir, const char *identity)
{
	struct ash_error err = ash_state_open(dir);

	if (!ash_failed(&err))
		err = ash_state_write(dir, b->file, identity);
	if (ash_failed(&err))
		ash_log(ASH_LOG_WARN,
			"event=export_not_bound volume=%s file=%s/%s note=\"cannot write the file; a "
			"reconnecting client is not protected if this name moves to another volume\"",
			b->export, b->dir, b->file);
	b->releasable = true;
}

struct ash_error sdc_binding_acquire(struct sdc_binding *b, const uint8_t system[16],
				     uint64_t volume)
{
	const struct ash_state_dir dir = {.path = b->dir, .flag = "--state-dir"};
	char uuid[ASH_UUID_TEXT], identity[IDENTITY_BYTES], recorded[IDENTITY_BYTES];
	struct ash_error err = ash_state_read(&dir, b->file, recorded, sizeof(recorded));
	bool bound = !ash_failed(&err);

	ash_uuid_format(system, uuid);
	snprintf(identity, sizeof(identity), "system=%s volume=%llu\n", uuid,
		 (unsigned long long)volume);
	if (bound && strcmp(recorded, identity) == 0)
		return ash_error_ok();
	if (bound && !b->releasable)
		return ash_error_make(
			ASH_E_STATE,
			"\"%s\" now names a different volume than this export served; "
			"stop the clients that may reconnect, then delete %s/%s",
			b->export, b->dir, b->file);
	record(b, &dir, identity);
	return ash_error_ok();
}

void sdc_binding_done(struct sdc_binding *b)
{
	char path[ASH_STATE_PATH_BYTES];

	if (b->releasable) {
		snprintf(path, sizeof(path), "%s/%s", b->dir, b->file);
		unlink(path);
	}
	free(b->dir);
	free(b->file);
}
