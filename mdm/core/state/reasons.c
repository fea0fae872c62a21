// SPDX-License-Identifier: MIT
#include "mdm/core/state/reasons.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/gate.h"
#include "mdm/core/state/state.h"

#define MESSAGE_BYTES 1200

void mdm_reason_add(Pb__QueryReply *q, Pb__Health severity, const char *code, const char *kind,
		    const char *name, const char *fmt, ...)
{
	Pb__ReasonDetail *detail = ash_xcalloc(1, sizeof(*detail));
	char text[MESSAGE_BYTES];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(text, sizeof(text), fmt, ap);
	va_end(ap);
	ash_reword(text);
	q->reasons = mdm_list_grow(q->reasons, q->n_reasons);
	q->reasons[q->n_reasons++] = ash_xstrdup(text);

	pb__reason_detail__init(detail);
	detail->severity = severity;
	detail->cause = ASH_CAUSE_OTHER;
	mdm_set_string(&detail->code, code);
	if (kind) {
		snprintf(text, sizeof(text), "%s:%s", kind, name);
		mdm_set_string(&detail->object, text);
	}
	q->reason_details = mdm_list_grow(q->reason_details, q->n_reason_details);
	q->reason_details[q->n_reason_details++] = detail;
	if (severity > q->health)
		q->health = severity;
}

void mdm_reason_explain(Pb__QueryReply *q, enum ash_cause cause)
{
	q->reason_details[q->n_reason_details - 1]->cause = ash_cause_stated(cause);
}

Pb__Health mdm_loss_severity(uint64_t features)
{
	return features & ASH_GATE_LABEL_WITNESSES ? MDM_DEGRADED : MDM_WARNING;
}

const char *mdm_pool_noun(const char *name)
{
	return strchr(name, '/') ? "migrating volume" : "storage pool";
}

void mdm_reason_add_pool(Pb__QueryReply *q, Pb__Health severity, const char *code,
			 Pb__PoolStatus *pool, const char *fmt, ...)
{
	char text[MESSAGE_BYTES];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(text, sizeof(text), fmt, ap);
	va_end(ap);
	ash_reword(text);
	pool->warnings = mdm_list_grow(pool->warnings, pool->n_warnings);
	pool->warnings[pool->n_warnings++] = ash_xstrdup(text);
	mdm_reason_add(q, severity, code, "pool", pool->name, "%s \"%s\": %s",
		       mdm_pool_noun(pool->name), pool->name, text);
	q->reason_details[q->n_reason_details - 1]->pool = pool->pool;
}

static bool has_namesake(const struct mdm_state *st, const Pb__Pool *pool)
{
	MDM_EACH(st, PB__KIND__KIND_POOL, Pb__Pool, other)
		if (other->id != pool->id && !strcmp(other->name, pool->name))
			return true;
	return false;
}

void mdm_reasons_qualify_pool(const struct mdm_state *st, Pb__QueryReply *q, size_t first,
			      const Pb__Pool *pool)
{
	char name[MESSAGE_BYTES], text[2 * MESSAGE_BYTES];

	if (first == q->n_reasons || !has_namesake(st, pool))
		return;
	snprintf(name, sizeof(name), "pool \"%s\"", pool->name);
	for (size_t i = first; i < q->n_reasons; i++) {
		const char *rest = strstr(q->reasons[i], name);

		q->reason_details[i]->pool = pool->id;
		if (!rest)
			continue;
		rest += strlen(name);
		snprintf(text, sizeof(text), "%.*s in protection domain \"%s\"%s",
			 (int)(rest - q->reasons[i]), q->reasons[i],
			 mdm_name(st, PB__KIND__KIND_DOMAIN, pool->domain), rest);
		mdm_set_string(&q->reasons[i], text);
	}
}
