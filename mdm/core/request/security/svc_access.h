/* SPDX-License-Identifier: MIT */
/* Requests about logins, users, exceptions, syslog and the audit log. */
#ifndef ASHLAR_MDM_CORE_SVC_ACCESS_H
#define ASHLAR_MDM_CORE_SVC_ACCESS_H

#include "mdm/core/access/access.h"
#include "mdm/core/request/hooks.h"
#include "mdm/core/request/request.h"

/* svc_access.c */
void svc_access_init(struct mdm_service *svc);
/* Before the service's calls are freed. */
void svc_access_done(struct mdm_service *svc);
void svc_access_change(struct mdm_session *s, uint64_t id, const Pb__AccessChange *r);
void svc_access_query(struct mdm_session *s, uint64_t id, const Pb__AccessQuery *r);
/* A call whose command is a copy of @change, conditional on the user's current state. */
struct svc_call *svc_access_call(struct mdm_session *s, uint64_t id,
				 const Pb__AccessChange *change);
/* The fields of @user that clients may see; borrows its name. */
Pb__User svc_public_user(const Pb__User *user);

/* svc_login.c */
void svc_login(struct mdm_session *s, uint64_t id, const Pb__Login *r);
void svc_logout(struct mdm_session *s, uint64_t id);
void svc_who_am_i(struct mdm_session *s, uint64_t id);

#endif
