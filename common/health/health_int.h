/* SPDX-License-Identifier: MIT */
#ifndef ASHLAR_COMMON_HEALTH_HEALTH_INT_H
#define ASHLAR_COMMON_HEALTH_HEALTH_INT_H

#include "common/base/cause.h"
#include "common/base/htab.h"
#include "common/health/alerts.h"

#define HEALTH_TEXT_BYTES 2048

/* A reason with the objects that it is about. */
struct health_reason {
	const Pb__ReasonDetail *detail;
	const char *message;
	enum ash_cause cause;
	uint64_t id;
	const Pb__Sds *sds; /* also of @device */
	const Pb__Device *device;
	const Pb__Pool *pool;
	const Pb__FaultSet *set; /* of FAULT_SET_DOWN; one of the site of SITE_DOWN */
	const Pb__Server *dead;	 /* the server whose loss explains it; then @sds is that server's */
	char key[64];		 /* of its alert */
	bool shown;
};

struct health {
	const Pb__QueryReply *status;
	const Pb__Map *map;
	const struct ash_states *states;
	bool current;
	struct ash_htab named; /* the map's objects, by the hash of "KIND:NAME" */
};

/* The reasons of one alert. */
struct health_group {
	struct health_reason **reason;
	size_t count;
};

/* objects.c */
/* The name in @object if that is of @kind, such as "sds"; otherwise NULL. */
const char *health_name_in(const char *object, const char *kind);
/* The pool that reason @index is about, or 0. */
uint64_t health_pool_of(const Pb__QueryReply *status, size_t index);
void health_index_names(struct health *h);
void health_locate(const struct health *h, size_t index, struct health_reason *reason);

/* alerts.c */
bool health_is(const struct health_reason *reason, const char *codes); /* "A|B" */
void health_add_reason(Pb__Alert *alert, struct health_reason *reason, const char *role);
/* Unless it is there already. */
void health_add_id(uint64_t **ids, size_t *count, uint64_t id);

/* hardware.c */
/* The protection domain, if it is a fault of hardware or its effect on a pool; otherwise 0. */
uint64_t health_domain_of(const struct health_reason *reason);
void health_describe_hardware(const struct health *h, const struct health_group *g,
			      Pb__Alert *alert);

/* risk.c */
/* Whether it is about a disk that works but may lose data. Its risk depends on the map's rows. */
bool health_is_ailing(const Pb__ReasonDetail *detail);
/* Sets the risk of a described alert. Rewords it if its disks hold last replicas. */
void health_assess_risk(const struct health *h, const struct health_group *g, bool critical,
			Pb__Alert *alert);

/* servers.c */
/* Sets @dead of the reasons that follow from a server that is down as a whole. */
void health_find_dead_servers(const struct health *h, struct health_reason *reasons);

/* advice.c */
/* The title and next step for @causes reasons of @code. */
void health_advise(const char *code, size_t causes, Pb__Alert *alert);

#endif
