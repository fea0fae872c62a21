/* SPDX-License-Identifier: MIT */
/* What tenants may request, and each one's part of the cluster state. Thread-safe. */
#ifndef ASHLAR_GATEWAY_SHARED_TENANTS_H
#define ASHLAR_GATEWAY_SHARED_TENANTS_H

#include "gateway/request.h"

/* Requests of one tenant that are served at a time. */
#define GW_TENANT_WORKERS 8

/* ---------------------------------------------------------------- tenant_routes.c */

/* @method may have either case. In @path, an id may be "{id}". */
bool gw_tenant_may_request(const char *method, const char *path);

/* ---------------------------------------------------------------- tenants.c */

struct gw_tenants *gw_tenants_new(void);
void gw_tenants_free(struct gw_tenants *tenants);
/* The semaphore that bounds the requests of r->user's tenant. It lasts as long as the gateway. */
sem_t *gw_tenant_workers(const struct gw_request *r);

/*
 * Both take over @all, and return the part that r->user may see: @all itself for the operator, and
 * NULL for NULL. A sample needs r->view. There is no view if the tenant has just been deleted.
 */
struct gw_view *gw_tenant_view(const struct gw_request *r, struct gw_view *all,
			       struct ash_error *ret_err);
struct gw_sample *gw_tenant_sample(const struct gw_request *r, struct gw_sample *all);

#endif
