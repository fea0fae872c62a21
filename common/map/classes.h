/* SPDX-License-Identifier: MIT */
/* Limits, defaults and lookups of service classes. Pure; any thread. */
#ifndef ASHLAR_COMMON_MAP_CLASSES_H
#define ASHLAR_COMMON_MAP_CLASSES_H

#include "proto/mgmt/objects.pb-c.h"

#define ASH_CLASS_NONE "none"	     /* stands for no class where a name is expected */
#define ASH_CLASS_NONE_ID UINT64_MAX /* in CmdVolumeAdd, where 0 is the pool's default */
#define ASH_CLASS_WEIGHT_MAX 100
#define ASH_CLASS_BURST_DEFAULT_S 60
#define ASH_CLASS_BURST_MAX_S 3600
#define ASH_CLASS_MIN_IOPS_MAX 10000000

static inline uint64_t ash_new_volume_class(const Pb__Pool *pool, uint64_t wanted)
{
	return wanted == ASH_CLASS_NONE_ID ? 0 : wanted ?: pool->default_class;
}

/* The limits that were set on the mapping itself, without those of a class. May be NULL. */
static inline Pb__Limits *ash_own_limits(const Pb__Mapping *m)
{
	return m->service ? m->service->own_limits : m->limits;
}

static inline Pb__Limits ash_limits_or_none(const Pb__Limits *limits)
{
	return limits ? *limits : (Pb__Limits)PB__LIMITS__INIT;
}

/* NULL if the tenant has no quota for the class. */
static inline Pb__ClassQuota *ash_class_quota(const Pb__Tenant *tenant, uint64_t class_id)
{
	for (size_t i = 0; i < tenant->n_class_quotas; i++)
		if (tenant->class_quotas[i]->class_id == class_id)
			return tenant->class_quotas[i];
	return NULL;
}

/* @use may be NULL. */
static inline Pb__ClassQuota ash_class_use(const Pb__TenantUse *use, uint64_t class_id)
{
	for (size_t i = 0; use && i < use->n_classes; i++)
		if (use->classes[i]->class_id == class_id)
			return *use->classes[i];
	return (Pb__ClassQuota)PB__CLASS_QUOTA__INIT;
}

#endif
