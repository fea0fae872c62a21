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

void agent_inspect_disks(struct agent *agent)
{
	digest_disk_names(agent->disk_names);
	install(agent, server_helper_inspect("disks"));
	agent->health_due_ns = ash_clock_ns() + HEALTH_NS;
}

/* Moves the disks that were read earlier into @fresh, with the health that it has for them. */
static void keep_disks(Pb__Inventory *old, Pb__Inventory *fresh)
{
	for (size_t i = 0; i < old->n_disks; i++)
		for (size_t k = 0; k < fresh->n_disks; k++)
			if (!strcmp(old->disks[i]->name, fresh->disks[k]->name) &&
			    !strcmp(old->disks[i]->serial, fresh->disks[k]->serial))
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
	fresh = server_helper_inspect(part);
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
