// SPDX-License-Identifier: MIT
/*
 * Keeps the inventory current. Reading a disk wakes it, so disks are read only at the start, on
 * request, and when the kernel's list of them changes.
 */
#include <glob.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/pb.h"
#include "server/agent/agent.h"

#define SECOND_NS 1000000000ULL
#define SERVICES_NS (60 * SECOND_NS)
#define HEALTH_NS (3600 * SECOND_NS)

#define SWAP(a, b)                                                                                 \
	do {                                                                                       \
		__typeof__(a) kept = (a);                                                          \
		(a) = (b);                                                                         \
		(b) = kept;                                                                        \
	} while (0)

/* Only disks with hardware behind them: volumes and loop devices come and go all the time. */
static void digest_disk_names(uint8_t digest[ASH_DIGEST_BYTES])
{
	uint8_t chain[2 * ASH_DIGEST_BYTES] = {0};
	glob_t found = {0};

	glob("/sys/block/*/device", 0, NULL, &found);
	for (size_t i = 0; i < found.gl_pathc; i++) {
		ash_crypto_sha256(found.gl_pathv[i], strlen(found.gl_pathv[i]),
				  chain + ASH_DIGEST_BYTES);
		ash_crypto_sha256(chain, sizeof(chain), digest);
		memcpy(chain, digest, ASH_DIGEST_BYTES);
	}
	memcpy(digest, chain, ASH_DIGEST_BYTES);
	globfree(&found);
}

static void install(struct agent *agent, Pb__Inventory *fresh)
{
	if (*fresh->error && (!agent->inventory || !*agent->inventory->error))
		ash_log(ASH_LOG_WARN, "event=inspection_failed why=\"%s\"", fresh->error);
	ash_pb_free(agent->inventory);
	agent->inventory = fresh;
	agent->reported = false;
	agent->services_due_ns = ash_clock_ns() + SERVICES_NS;
}

static bool is_same_disk(const Pb__Disk *a, const Pb__Disk *b)
{
	return !strcmp(a->serial, b->serial) && !strcmp(a->path, b->path);
}

/* A disk that sleeps or does not answer keeps its last reading. */
static void keep_reading(const Pb__Disk *old, Pb__Disk *fresh)
{
	Pb__DiskSmart kept, *failed = fresh->smart;

	if (!old->smart || !old->smart->health || (failed && failed->health))
		return;
	kept = *old->smart;
	kept.unread = failed ? failed->detail : (char *)"the disk does not answer";
	fresh->smart = ash_pb_clone(&kept);
	ash_pb_free(failed);
}

static Pb__Inventory *inspect(struct agent *agent, const char *part)
{
	Pb__Inventory *old = agent->inventory, *fresh = server_helper_inspect(part);
	uint64_t now_s = ash_clock_ns() / SECOND_NS;

	for (size_t i = 0; old && i < old->n_disks; i++) {
		if (old->disks[i]->smart)
			old->disks[i]->smart->age_s += now_s - agent->inspected_s;
		for (size_t k = 0; k < fresh->n_disks; k++)
			if (is_same_disk(old->disks[i], fresh->disks[k]))
				keep_reading(old->disks[i], fresh->disks[k]);
	}
	agent->inspected_s = now_s;
	return fresh;
}

void agent_inspect_disks(struct agent *agent)
{
	digest_disk_names(agent->disk_names);
	install(agent, inspect(agent, "disks"));
	agent->health_due_ns = ash_clock_ns() + HEALTH_NS;
}

/* Moves the disks that were read earlier into @fresh, with the health that it has for them. */
static void keep_disks(Pb__Inventory *old, Pb__Inventory *fresh)
{
	for (size_t i = 0; i < old->n_disks; i++)
		for (size_t k = 0; k < fresh->n_disks; k++)
			if (is_same_disk(old->disks[i], fresh->disks[k]))
				SWAP(old->disks[i]->smart, fresh->disks[k]->smart);
	SWAP(old->disks, fresh->disks);
	SWAP(old->n_disks, fresh->n_disks);
}

static void inspect_part(struct agent *agent, const char *part)
{
	Pb__Inventory *fresh;

	if (*agent->inventory->error) {
		agent_inspect_disks(agent);
		return;
	}
	fresh = inspect(agent, part);
	if (!*fresh->error)
		keep_disks(agent->inventory, fresh);
	install(agent, fresh);
}

void agent_inspect_services(struct agent *agent)
{
	inspect_part(agent, "services");
}

void agent_inspect_due(struct agent *agent)
{
	uint8_t names[ASH_DIGEST_BYTES];

	digest_disk_names(names);
	if (!agent->inventory || memcmp(names, agent->disk_names, sizeof(names)) != 0) {
		agent_inspect_disks(agent);
	} else if (ash_clock_ns() >= agent->health_due_ns) {
		inspect_part(agent, "health");
		agent->health_due_ns = ash_clock_ns() + HEALTH_NS;
	} else if (ash_clock_ns() >= agent->services_due_ns) {
		agent_inspect_services(agent);
	}
}
