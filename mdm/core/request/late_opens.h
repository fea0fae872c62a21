/* SPDX-License-Identifier: MIT */
/*
 * Keeps a delayed open from fencing a newer one of the same SDC.
 *
 * A client sends requests only after the reply to its HELLO, and that is all that the MDM knows of
 * their age. So if another session has opened the volume since then, an open may be the older of
 * the two, and its sender may be dead. Only a live one can repeat it on a new session.
 */
#ifndef ASHLAR_MDM_CORE_REQUEST_LATE_OPENS_H
#define ASHLAR_MDM_CORE_REQUEST_LATE_OPENS_H

#include "mdm/core/leader/leader.h"

void late_opens_note_hello(struct mdm_session *s);
/* @call is about to propose an open or a renewal of @m. */
void late_opens_note_proposal(struct svc_call *call, const Pb__Mapping *m);
/* Whether another session has opened or renewed @m since the HELLO of @s, if only in the log. */
bool late_opens_is_overtaken(const struct mdm_session *s, const Pb__Mapping *m);
/* An open or a renewal of @s has been applied with @epoch. */
void late_opens_note_own(struct mdm_session *s, uint64_t epoch);

#endif
