/* SPDX-License-Identifier: MIT */
/* The way of a request's preconditions and parts (apply/terms.h) into its command. */
#ifndef ASHLAR_MDM_CORE_REQUEST_SVC_TERMS_H
#define ASHLAR_MDM_CORE_REQUEST_SVC_TERMS_H

#include "mdm/core/request/request.h"

/*
 * Checks and resolves the terms of @req, and leaves them in s->terms. svc_call_new() takes them
 * from there, and the caller frees them if the handler made no call.
 */
struct ash_error svc_terms_accept(struct mdm_session *s, const Pb__Request *req);
/* Moves the call's terms into call->cmd, for checks and proposals that see only the command. */
void svc_terms_move(struct svc_call *call);
/* Makes the call's command conditional on the present name of every MDM, which a list would undo.
 */
void svc_terms_pin_mdm_names(struct svc_call *call);

#endif
