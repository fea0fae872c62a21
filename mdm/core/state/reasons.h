/* SPDX-License-Identifier: MIT */
/* Health reasons of a status reply: a message for people and a stable code for programs. */
#ifndef ASHLAR_MDM_CORE_REASONS_H
#define ASHLAR_MDM_CORE_REASONS_H

#include "common/base/cause.h"
#include "proto/mgmt/admin.pb-c.h"

/* Severities. A warning leaves the health at "ok". */
#define MDM_WARNING PB__HEALTH__HEALTH_OK
#define MDM_DEGRADED PB__HEALTH__HEALTH_DEGRADED
#define MDM_FAILED PB__HEALTH__HEALTH_FAILED

/*
 * The severity of a volume's lost blocks. Released CLIs wait for health "ok" between the restarts
 * of an upgrade, so it is a warning until the upgrade has ended.
 */
Pb__Health mdm_loss_severity(uint64_t features);

/* What messages call the pool of that name. The table of a migration is named "POOL/VOLUME". */
const char *mdm_pool_noun(const char *name);

/**
 * mdm_reason_add() - append a reason to @q and raise its health to at least @severity.
 * @code: like "SDS_DOWN". Part of the CLI's interface: list it in common/health/codes.c, never
 * rename it.
 * @kind, @name: the object concerned, like "sds" and "sds1"; both NULL for the whole system.
 *
 * Scripts search the messages for "current copy", "not placed" and `SDS "NAME" is down`. The
 * reasons that contain these phrases must keep them, and no other reason may use them.
 */
void mdm_reason_add(Pb__QueryReply *q, Pb__Health severity, const char *code, const char *kind,
		    const char *name, const char *fmt, ...) __attribute__((format(printf, 6, 7)));

/* Gives the reason that was just added its cause. */
void mdm_reason_explain(Pb__QueryReply *q, enum ash_cause cause);

/* As mdm_reason_add(), for a pool: prefixes the pool's name, and also appends to @pool->warnings.
 */
void mdm_reason_add_pool(Pb__QueryReply *q, Pb__Health severity, const char *code,
			 Pb__PoolStatus *pool, const char *fmt, ...)
	__attribute__((format(printf, 5, 6)));

struct mdm_state;
/* Adds @pool's protection domain to the reasons from @first on, if its name is ambiguous. */
void mdm_reasons_qualify_pool(const struct mdm_state *st, Pb__QueryReply *q, size_t first,
			      const Pb__Pool *pool);

#endif
