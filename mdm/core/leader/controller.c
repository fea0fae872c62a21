// SPDX-License-Identifier: MIT
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "mdm/core/leader/leader.h"

void *controller_state(const struct mdm_service *svc, const struct controller *c)
{
	void *state = ash_htab_get(&svc->controller_states, (uintptr_t)c);

	assert(state); /* else @c is not listed, or has no state_bytes */
	return state;
}

void controller_reset(struct mdm_service *svc, const struct controller *c)
{
	if (c->release)
		c->release(svc);
	if (c->state_bytes && !c->keeps_state)
		memset(controller_state(svc, c), 0, c->state_bytes);
	if (c->start)
		c->start(svc);
}

void controllers_init(struct mdm_service *svc, const struct controller *const *list)
{
	svc->controllers = list;
	for (const struct controller *const *c = list; *c; c++) {
		if ((*c)->state_bytes && ash_htab_put(&svc->controller_states, (uintptr_t)*c,
						      ash_xcalloc(1, (*c)->state_bytes)))
			abort();
		if ((*c)->start)
			(*c)->start(svc);
	}
}

void controllers_reset(struct mdm_service *svc)
{
	for (const struct controller *const *c = svc->controllers; *c; c++)
		controller_reset(svc, *c);
}

void controllers_done(struct mdm_service *svc)
{
	for (const struct controller *const *c = svc->controllers; *c; c++)
		if ((*c)->release)
			(*c)->release(svc);
	for (const struct controller *const *c = svc->controllers; *c; c++)
		free(ash_htab_get(&svc->controller_states, (uintptr_t)*c));
	ash_htab_done(&svc->controller_states);
}

void controllers_tick(struct mdm_service *svc, bool before_calls, uint64_t now)
{
	for (const struct controller *const *c = svc->controllers; *c; c++)
		if ((*c)->tick && (*c)->before_calls == before_calls)
			(*c)->tick(svc, now);
}

void controllers_report(struct mdm_service *svc, enum report_part part, Pb__QueryReply *q)
{
	for (const struct controller *const *c = svc->controllers; *c; c++)
		if ((*c)->report && (*c)->part == part)
			(*c)->report(svc, q);
}
