// SPDX-License-Identifier: MIT
#include "mdm/core/request/late_opens.h"

#include <stdlib.h>

#include "mdm/core/state/index.h"

void late_opens_note_hello(struct mdm_session *s)
{
	s->hello_version = s->svc->st->version;
	s->hello_opens = s->svc->opens;
}

void late_opens_note_proposal(struct svc_call *call, const Pb__Mapping *m)
{
	call->opens_mapping = m->id;
	call->open_number = ++call->svc->opens;
}

static bool other_open_is_proposed(const struct mdm_session *s, const Pb__Mapping *m)
{
	ash_list_each(it, &s->svc->calls) {
		const struct svc_call *call = ash_container_of(it, struct svc_call, node);

		if (call->flying && call->opens_mapping == m->id && call->session != s &&
		    call->open_number > s->hello_opens)
			return true;
	}
	return false;
}

/* An epoch is the map version of its open, so this also finds those under other leaders. */
bool late_opens_is_overtaken(const struct mdm_session *s, const Pb__Mapping *m)
{
	bool opened_since_hello = m->epoch != m->created && m->epoch > s->hello_version;

	return (opened_since_hello && !ash_htab_get(&s->own_epochs, m->epoch)) ||
	       other_open_is_proposed(s, m);
}

static void forget_replaced_epochs(struct mdm_session *s)
{
	struct ash_htab current = {0};

	MDM_EACH_BY(s->svc->st, MDM_MAPPINGS_BY_SDC, s->sdc, const Pb__Mapping, m)
		if (ash_htab_get(&s->own_epochs, m->epoch) && ash_htab_put(&current, m->epoch, s))
			abort();
	ash_htab_done(&s->own_epochs);
	s->own_epochs = current;
	s->own_epochs_kept = current.count;
}

void late_opens_note_own(struct mdm_session *s, uint64_t epoch)
{
	if (ash_htab_put(&s->own_epochs, epoch, s))
		abort();
	if (s->own_epochs.count > 2 * s->own_epochs_kept)
		forget_replaced_epochs(s);
}
