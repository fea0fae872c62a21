// SPDX-License-Identifier: MIT
/* Suggests settings after a refusal. Each suggestion has passed the checks that the command failed.
 */
#include <stdio.h>
#include <string.h>

#include "common/base/plural.h"
#include "common/base/size.h"
#include "mdm/core/apply/sealing/sealing.h"
#include "mdm/core/control/ledger/ledger.h"
#include "mdm/core/request/admin.h"

#define OFFER_BYTES 200

/* The refused command with another erasure code. It borrows from that command, and from itself. */
struct trial {
	Pb__Command cmd;
	Pb__CmdPoolSet set;
	Pb__PoolSealing sealing;
	Pb__PoolLayout layout;
	char code[8];
};

/* What a suggestion has besides its data shards. */
struct scheme {
	unsigned parity, per_fault_set;
};

static bool is_accepted(struct mdm_service *svc, const Pb__Command *cmd)
{
	return !mdm_check(svc->st, cmd).code && !ledger_admit(svc, cmd).code;
}

/* Asks for more replicas, or uses force, only if the code needs that. */
static bool try_code(struct mdm_service *svc, const Pb__CmdPoolSet *given, unsigned data,
		     struct scheme scheme, struct trial *t)
{
	const Pb__Pool *pool = mdm_pool(svc->st, given->pool);

	*t = (struct trial){
		PB__COMMAND__INIT, *given,
		given->sealing ? *given->sealing : (Pb__PoolSealing)PB__POOL_SEALING__INIT,
		given->layout ? *given->layout : (Pb__PoolLayout)PB__POOL_LAYOUT__INIT, ""};
	t->cmd.c_case = PB__COMMAND__C_POOL_SET;
	t->cmd.pool_set = &t->set;
	t->set.sealing = &t->sealing;
	snprintf(t->code, sizeof(t->code), "%u+%u", data % 100, scheme.parity % 10);
	t->sealing.has_erasure_code = true;
	t->sealing.erasure_code = t->code;
	t->sealing.shards_per_fault_set = scheme.per_fault_set;
	if (!t->layout.replicas && scheme.parity >= ash_pool_replicas(pool)) {
		t->layout.replicas = scheme.parity + 1;
		t->set.layout = &t->layout;
	}
	if (is_accepted(svc, &t->cmd))
		return true;
	t->set.force = true;
	return !given->force && is_accepted(svc, &t->cmd);
}

static uint64_t unit_in_service(void *st, const Pb__Device *dev)
{
	return dev->state == PB__DEVICE_STATE__DEVICE_FAILED ? 0 : mdm_unit_of(st, dev->id);
}

/* Of sealed data before compression, without the spare. */
static uint64_t capacity_of(struct mdm_state *st, const Pb__Pool *pool)
{
	struct ash_sealing s = ash_pool_sealing(pool);
	const Pb__Pool *holder = s.shard_pool == pool->id ? pool : mdm_pool(st, s.shard_pool);
	uint64_t raw = mdm_seal_raw_limit(st, &s, unit_in_service, st);

	raw -= raw / 100 * holder->spare_pct;
	return raw / (s.data_shards + s.parity_shards) * s.data_shards;
}

/* "4+2 with 3 replicas, 2 shards per fault set (holds about 8 GiB; survives ...)" */
static void describe(struct mdm_state *st, const Pb__CmdPoolSet *given, const struct trial *t,
		     char text[OFFER_BYTES])
{
	const Pb__Pool *pool = mdm_pool(st, given->pool);
	unsigned per_fault_set = t->sealing.shards_per_fault_set;
	char replicas[24] = "", shards[40] = "", with[72], size[24], survives[MDM_SEAL_TEXT_BYTES];
	struct mdm_pool_preview asked, then;

	mdm_pool_preview(pool, given, &asked);
	mdm_pool_preview(pool, &t->set, &then);
	then.pool.spare_pct = given->has_spare ? given->spare_pct : pool->spare_pct;
	if (ash_pool_replicas(&then.pool) != ash_pool_replicas(&asked.pool))
		snprintf(replicas, sizeof(replicas), ", %u replicas",
			 ash_pool_replicas(&then.pool));
	if (per_fault_set > 1 ||
	    (asked.pool.sealing && asked.pool.sealing->shards_per_fault_set > 1))
		snprintf(shards, sizeof(shards), ", %u shard%s per fault set",
			 ASH_PLURAL(per_fault_set));
	snprintf(with, sizeof(with), "%s%s%s", replicas, shards,
		 t->set.force && !given->force ? ", force" : "");
	snprintf(text, OFFER_BYTES, " %s%s%s (holds about %s; survives %.60s).", t->code,
		 *with ? " with" : "", with + !!*with,
		 ash_size_format(capacity_of(st, &then.pool), size, sizeof(size)),
		 mdm_survival_text(mdm_pool_survival(&then.pool), survives));
}

/* Appends @text only if all of it fits. */
static void append(struct ash_error *err, const char *text)
{
	size_t at = strlen(err->message);

	if (at + strlen(text) < sizeof(err->message))
		snprintf(err->message + at, sizeof(err->message) - at, "%s", text);
}

void admin_pool_set_advise(const struct svc_call *call, struct ash_error *err)
{
	static const struct scheme schemes[] = {{1, 1}, {2, 1}, {2, 2}};
	const Pb__CmdPoolSet *given = call->cmd->pool_set;
	unsigned widest[ASH_REPLICAS_MAX] = {0}; /* by parity shards */
	char text[OFFER_BYTES];
	bool any = false;
	struct trial t;

	if (!strstr(err->field, "erasure_code") ||
	    (err->code != ASH_E_INVALID && err->code != ASH_E_CAPACITY))
		return;
	for (const struct scheme *s = schemes; s < schemes + sizeof(schemes) / sizeof(*s); s++) {
		unsigned data = ASH_CODE_SHARDS_MAX - s->parity;

		while (data > widest[s->parity] && !try_code(call->svc, given, data, *s, &t))
			data--;
		if (data <= widest[s->parity] || data < 2) /* one data shard is a mirror */
			continue;
		widest[s->parity] = data;
		describe(call->svc->st, given, &t, text);
		append(err, any ? "" : ". The widest codes that fit:");
		append(err, text);
		any = true;
	}
	if (!any)
		append(err, ". No erasure code fits the present devices and data");
}
