// SPDX-License-Identifier: MIT
/* Warnings and events for demoted paths: one for each SDS or SDC whose link is the likely cause. */
#include <stdio.h>
#include <stdlib.h>

#include "common/base/address.h"
#include "common/base/clean.h"
#include "mdm/core/request/request.h"
#include "mdm/core/state/addresses.h"
#include "mdm/core/state/reasons.h"

#define MESSAGE_BYTES 320

struct svc_demotions {
	uint64_t *ends; /* the SDSs and SDCs with a PATH_DEMOTED event */
	size_t count;
};

CONTROLLER_STATE(demotions, svc_demotions)

/* An SDS or SDC at either end of a demoted or busy path. */
struct end {
	uint64_t id;
	unsigned touching, blamed;
	unsigned busy; /* mask of the networks, by address index, on which load saturates it */
	uint64_t example_from;
	const Pb__PathStatus *example;
};

static struct end *end_of(struct ash_htab *ends, uint64_t id)
{
	struct end *end = ash_htab_get(ends, id);

	if (end)
		return end;
	end = ash_xcalloc(1, sizeof(*end));
	end->id = id;
	if (ash_htab_put(ends, id, end))
		abort();
	return end;
}

/* The bit of the address that a path with a verdict leads to, or 0 if it does not count. */
static unsigned address_bit(const struct mdm_state *st, const Pb__PathStatus *path)
{
	const Pb__Sds *sds = path->verdict ? mdm_sds(st, path->sds) : NULL;
	const Pb__Endpoint *at = path->endpoint;
	int index = sds && sds->up && at ? mdm_address_find(sds, &at->ip, at->port) : -1;

	return index >= 0 && path->state == ASH_PATH_UP ? 1U << index : 0;
}

static void count_path(struct ash_htab *ends, uint64_t from, const Pb__PathStatus *path,
		       unsigned bit)
{
	if (path->verdict == ASH_VERDICT_BUSY) {
		end_of(ends, from)->busy |= bit;
		end_of(ends, path->sds)->busy |= bit;
	}
	if (!ash_verdict_demotes(path->verdict))
		return;
	end_of(ends, from)->touching++;
	end_of(ends, path->sds)->touching++;
}

/* A bad link affects all paths of its host, so the end with more demoted paths is blamed. */
static void blame_path(struct ash_htab *ends, uint64_t from, const Pb__PathStatus *path,
		       unsigned bit)
{
	struct end *end;

	if (!ash_verdict_demotes(path->verdict))
		return;
	end = end_of(ends, path->sds);
	if ((end->busy | end_of(ends, from)->busy) & bit)
		return; /* a heavier sender has shown that load is the cause */
	if (end_of(ends, from)->touching > end->touching)
		end = end_of(ends, from);
	end->blamed++;
	if (end->example)
		return;
	end->example = path;
	end->example_from = from;
}

static struct ash_htab find_ends(const struct mdm_state *st, Pb__PathReport *const *reports,
				 size_t count)
{
	struct ash_htab ends = {0};

	for (int blaming = 0; blaming <= 1; blaming++)
		for (size_t r = 0; r < count; r++)
			for (size_t i = 0; i < reports[r]->n_paths; i++) {
				const Pb__PathStatus *path = reports[r]->paths[i];
				unsigned bit = address_bit(st, path);

				if (bit && blaming)
					blame_path(&ends, reports[r]->reporter, path, bit);
				else if (bit)
					count_path(&ends, reports[r]->reporter, path, bit);
			}
	return ends;
}

static void free_ends(struct ash_htab *ends)
{
	struct end *end;

	for (size_t at = 0; (end = ash_htab_next(ends, &at, NULL));)
		free(end);
	ash_htab_done(ends);
}

static const char *kind_of(const struct mdm_state *st, uint64_t id)
{
	return mdm_sds(st, id) ? "sds" : "sdc";
}

static const char *noun_of(const struct mdm_state *st, uint64_t id)
{
	return mdm_sds(st, id) ? "SDS" : "SDC";
}

static const char *name_of(const struct mdm_state *st, uint64_t id)
{
	return mdm_name(st, mdm_sds(st, id) ? PB__KIND__KIND_SDS : PB__KIND__KIND_SDC, id);
}

static void describe(const struct mdm_state *st, const struct end *end, char text[MESSAGE_BYTES])
{
	const Pb__PathStatus *path = end->example;
	char address[ASH_ADDRESS_TEXT];

	snprintf(text, MESSAGE_BYTES,
		 "%s \"%s\": %u network %s from \"%s\" to %s: %s; traffic uses other paths",
		 noun_of(st, end->id), name_of(st, end->id), end->blamed,
		 end->blamed == 1 ? "path is demoted," : "paths are demoted, such as that",
		 name_of(st, end->example_from),
		 ash_address_text(path->endpoint->ip.data, path->endpoint->port, address),
		 ash_path_verdict_text(path->verdict));
}

void svc_verdicts_health(const struct mdm_state *st, Pb__PathReport *const *reports, size_t count,
			 Pb__QueryReply *q)
{
	struct ash_htab ends = find_ends(st, reports, count);
	char text[MESSAGE_BYTES];
	const struct end *end;

	for (size_t at = 0; (end = ash_htab_next(&ends, &at, NULL));) {
		if (!end->blamed)
			continue;
		describe(st, end, text);
		mdm_reason_add(q, MDM_WARNING, "PATH_DEMOTED", kind_of(st, end->id),
			       name_of(st, end->id), "%s", text);
	}
	free_ends(&ends);
}

/* ---------------------------------------------------------------- events */

static void raise_event(struct mdm_service *svc, uint64_t id, Pb__Severity severity,
			const char *code, char *message)
{
	char object[80];

	snprintf(object, sizeof(object), "%s:%s", kind_of(svc->st, id), name_of(svc->st, id));
	proposer_raise(svc, PROPOSER_EVENT, severity, code, object, message);
}

static bool is_announced(const struct mdm_service *svc, uint64_t id)
{
	const struct svc_demotions *own = demotions_of(svc);

	for (size_t i = 0; i < own->count; i++)
		if (own->ends[i] == id)
			return true;
	return false;
}

/* Not while any of its paths is demoted: the blame shifts as the senders restore theirs. */
static void announce_restored(struct mdm_service *svc, struct ash_htab *ends)
{
	struct svc_demotions *own = demotions_of(svc);
	const struct mdm_state *st = svc->st;
	char text[MESSAGE_BYTES];

	for (size_t i = own->count; i--;) {
		uint64_t id = own->ends[i];
		const struct end *end = ash_htab_get(ends, id);

		if (end && end->touching)
			continue;
		own->ends[i] = own->ends[--own->count];
		if (!mdm_sds(st, id) && !mdm_find(st, PB__KIND__KIND_SDC, id))
			continue;
		snprintf(text, sizeof(text), "%s \"%s\": no network path is demoted any longer",
			 noun_of(st, id), name_of(st, id));
		raise_event(svc, id, PB__SEVERITY__SEV_INFO, "PATH_RESTORED", text);
	}
}

void svc_verdicts_announce(struct mdm_service *svc, Pb__PathReport *const *reports, size_t count)
{
	struct svc_demotions *own = demotions_of(svc);
	struct ash_htab ends = find_ends(svc->st, reports, count);
	char text[MESSAGE_BYTES];
	const struct end *end;

	announce_restored(svc, &ends);
	for (size_t at = 0; (end = ash_htab_next(&ends, &at, NULL));) {
		if (!end->blamed || is_announced(svc, end->id))
			continue;
		own->ends = ash_xrealloc(own->ends, (own->count + 1) * sizeof(uint64_t));
		own->ends[own->count++] = end->id;
		describe(svc->st, end, text);
		raise_event(svc, end->id, PB__SEVERITY__SEV_WARNING, "PATH_DEMOTED", text);
	}
	free_ends(&ends);
}

static void demotions_release(struct mdm_service *svc)
{
	free(demotions_of(svc)->ends);
}

const struct controller demotions_controller = {
	.state_bytes = sizeof(struct svc_demotions),
	.release = demotions_release,
};
