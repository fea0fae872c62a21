// SPDX-License-Identifier: MIT
#include "mdm/core/request/estimates/svc_estimate.h"

#include <stdarg.h>
#include <stdio.h>

#include "common/base/clean.h"
#include "mdm/core/apply/sealing/sealing.h"
#include "mdm/core/control/estimates/planning.h"
#include "mdm/core/control/ledger/ledger.h"
#include "mdm/core/control/sealing/sealing.h"
#include "mdm/core/request/admin.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/reasons.h"

#define ANSWER_MS 1000U

/* The pool with the settings to estimate. Two parity shards bring the third replica along. */
static void preview(const Pb__Pool *pool, const Pb__PoolSealing *given,
		    struct mdm_pool_preview *ret)
{
	Pb__PoolSealing only = PB__POOL_SEALING__INIT;
	Pb__CmdPoolSet c = PB__CMD_POOL_SET__INIT;
	unsigned data, parity;

	if (given) {
		only.has_compression = given->has_compression;
		only.compression = given->compression;
		only.compression_level = given->compression_level;
		only.has_erasure_code = given->has_erasure_code;
		only.erasure_code = given->erasure_code;
	}
	c.sealing = &only;
	mdm_pool_preview(pool, &c, ret);
	if (!ret->sealing.compression_level)
		ret->sealing.compression_level = ASH_COMPRESSION_LEVEL_DEFAULT;
	if (ash_code_parse(ret->sealing.erasure_code, &data, &parity))
		return;
	if (parity >= ash_pool_replicas(pool) && parity < ASH_REPLICAS_MAX)
		ret->pool.replicas = parity + 1;
	if (ret->sealing.shards_per_fault_set > parity)
		ret->sealing.shards_per_fault_set = parity;
}

static __attribute__((format(printf, 2, 3))) void add_note(Pb__Estimate *e, const char *format, ...)
{
	char text[ASH_ERROR_TEXT];
	va_list ap;

	va_start(ap, format);
	vsnprintf(text, sizeof(text), format, ap);
	va_end(ap);
	e->notes = ash_xrealloc(e->notes, (e->n_notes + 1) * sizeof(*e->notes));
	e->notes[e->n_notes++] = ash_xstrdup(text);
}

static void assess_settings(struct mdm_service *svc, const Pb__Pool *pool, Pb__Estimate *e)
{
	Pb__PoolSealing given = PB__POOL_SEALING__INIT;
	struct ash_sealing now = ash_pool_sealing(pool), then;
	char missing[MDM_SEAL_TEXT_BYTES];
	struct mdm_pool_preview p;

	given.has_compression = given.has_erasure_code = true;
	given.compression = e->compression;
	given.erasure_code = e->erasure_code;
	preview(pool, &given, &p);
	then = ash_pool_sealing(&p.pool);
	e->current_fits_bytes = ledger_data_that_fits(svc, pool, NULL);
	e->predicted_fits_bytes = ledger_data_that_fits(svc, &p.pool, &e->predicted_spare_percent);
	if (ash_pool_replicas(&p.pool) != ash_pool_replicas(pool))
		add_note(e, "erasure code %s needs three replicas, which this assumes",
			 e->erasure_code);
	if (mdm_seal_shortfall(svc->st, &p.pool, NULL, missing))
		add_note(e, "the devices cannot hold these shards yet: %s", missing);
	if (then.cold)
		add_note(e, "the shards are in the cold pool \"%s\"",
			 mdm_name(svc->st, PB__KIND__KIND_POOL, then.shard_pool));
	if (now.compression && then.compression && now.data_shards == then.data_shards &&
	    now.parity_shards == then.parity_shards &&
	    now.compression_level != e->compression_level)
		add_note(e, "chunks that are sealed already keep their compression level");
	if (!then.compression && e->compression_level != now.compression_level)
		add_note(e, "the compression level has no effect while compression is off");
}

static void add_notes(struct mdm_service *svc, Pb__Estimate *e)
{
	assess_settings(svc, mdm_pool(svc->st, e->pool), e);
	if (e->covered_percent < 100)
		add_note(e, "only %u%% of the PGs could be counted, and stand for the others",
			 e->covered_percent);
	if (e->unreadable_chunks)
		add_note(e, "%llu chunks of the sample could not be read",
			 (unsigned long long)e->unreadable_chunks);
}

static void answer(struct svc_call *call, bool unfinished_too)
{
	Pb__Reply reply = PB__REPLY__INIT;
	Pb__Estimate *e = NULL;
	struct ash_error err = estimate_review(call->svc, call->result_id, &e);

	if (ash_failed(&err)) {
		svc_call_error(call, &err);
		return;
	}
	if (e->done)
		add_notes(call->svc, e);
	reply.r_case = PB__REPLY__R_ESTIMATE;
	reply.estimate = e;
	if (e->done || unfinished_too)
		svc_call_reply(call, &reply);
	ash_pb_free(e);
}

static void on_poll(struct svc_call *call)
{
	answer(call, false);
}

static void on_deadline(struct svc_call *call)
{
	answer(call, true);
}

static struct ash_error ask(struct mdm_service *svc, const Pb__EstimateRequest *r, uint64_t *ret_id)
{
	struct ash_error err =
		mdm_gate_require(svc->st, ASH_GATE_COMPRESSION_LEVELS, "an estimate");
	Pb__Admin names = PB__ADMIN__INIT;
	struct mdm_pool_preview then;
	uint64_t id = r->pool_id;

	names.domain = r->domain;
	names.pool = r->pool;
	if (!ash_failed(&err))
		err = svc_resolve_object(svc, &names, PB__KIND__KIND_POOL, &id);
	if (ash_failed(&err))
		return err;
	if (!mdm_pool(svc->st, id))
		return mdm_no_such(PB__KIND__KIND_POOL, id);
	preview(mdm_pool(svc->st, id), r->sealing, &then);
	if ((unsigned)then.sealing.compression > PB__COMPRESSION__COMPRESSION_ZSTD)
		return ash_error_invalid("compression", "the compression is off or zstd");
	err = mdm_check_compression_level(svc->st, then.sealing.compression_level);
	if (!ash_failed(&err))
		err = mdm_check_code(&then.pool);
	if (ash_failed(&err))
		return err;
	return estimate_ask(svc, mdm_pool(svc->st, id), &then.sealing, r->id, ret_id);
}

void svc_estimate(struct mdm_session *s, uint64_t id, const Pb__EstimateRequest *r)
{
	uint64_t estimate = 0;
	struct ash_error err = ask(s->svc, r, &estimate);
	struct svc_call *call;

	if (ash_failed(&err)) {
		svc_reply_error(s, id, &err);
		return;
	}
	call = svc_call_new(s, id);
	call->result_id = estimate;
	call->deadline_ns = svc_now(s->svc) + ANSWER_MS * SVC_MS;
	call->poll = on_poll;
	call->give_up = on_deadline;
	on_poll(call);
}
