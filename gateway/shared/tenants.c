// SPDX-License-Identifier: MIT
#include "gateway/shared/tenants.h"

#include <sys/param.h>

#include "common/base/clean.h"
#include "common/map/tenants/tenant.h"

struct tenant {
	sem_t workers;
	pthread_mutex_t lock; /* protects the rest */
	struct gw_view *view;
	struct gw_sample *sample;
	uint64_t sampled_version; /* Tenant.version of @sample */
};

struct gw_tenants {
	pthread_mutex_t lock;
	struct ash_htab by_id;
};

struct gw_tenants *gw_tenants_new(void)
{
	struct gw_tenants *tenants = ash_xcalloc(1, sizeof(*tenants));

	pthread_mutex_init(&tenants->lock, NULL);
	return tenants;
}

void gw_tenants_free(struct gw_tenants *tenants)
{
	struct tenant *t;

	for (size_t at = 0; (t = ash_htab_next(&tenants->by_id, &at, NULL));) {
		gw_sample_unref(t->sample);
		gw_view_unref(t->view);
		free(t);
	}
	ash_htab_done(&tenants->by_id);
	free(tenants);
}

static struct tenant *tenant_of(const struct gw_request *r)
{
	struct gw_tenants *tenants = r->gw->tenants;
	struct tenant *t;

	pthread_mutex_lock(&tenants->lock);
	t = ash_htab_get(&tenants->by_id, r->user.tenant);
	if (!t) {
		t = ash_xcalloc(1, sizeof(*t));
		sem_init(&t->workers, 0, GW_TENANT_WORKERS);
		pthread_mutex_init(&t->lock, NULL);
		if (ash_htab_put(&tenants->by_id, r->user.tenant, t))
			abort();
	}
	pthread_mutex_unlock(&tenants->lock);
	return t;
}

sem_t *gw_tenant_workers(const struct gw_request *r)
{
	return &tenant_of(r)->workers;
}

static struct ash_tenant_scope scope_of(const struct gw_view *view, const Pb__Tenant *tenant)
{
	static const Pb__Kind kinds[] = {GW_KIND(POOL), GW_KIND(VOLUME), GW_KIND(DELETED_VOLUME),
					 GW_KIND(MAPPING), GW_KIND(SDC)};
	struct ash_tenant_scope scope = {.tenant = tenant};

	for (size_t i = 0; i < sizeof(kinds) / sizeof(*kinds); i++)
		ash_tenant_scope_add(&scope, kinds[i], view->table[kinds[i]].messages,
				     view->table[kinds[i]].count);
	return scope;
}

static struct gw_view *view_for(struct tenant *t, const struct gw_view *all,
				const Pb__Tenant *tenant)
{
	struct gw_view *view;

	pthread_mutex_lock(&t->lock);
	if (!t->view || t->view->version != all->version) {
		struct ash_tenant_scope scope = scope_of(all, tenant);

		gw_view_unref(t->view);
		t->view = gw_view_narrow(all, &scope);
		ash_tenant_scope_done(&scope);
	}
	view = gw_view_ref(t->view);
	pthread_mutex_unlock(&t->lock);
	return view;
}

struct gw_view *gw_tenant_view(const struct gw_request *r, struct gw_view *all,
			       struct ash_error *ret_err)
{
	const struct gw_object *tenant;
	struct gw_view *view = NULL;

	if (!all || !r->user.tenant)
		return all;
	tenant = gw_view_find(all, GW_KIND(TENANT), r->user.tenant);
	if (tenant)
		view = view_for(tenant_of(r), all, tenant->pb);
	else
		*ret_err = ash_error_because(
			ASH_CAUSE_FORBIDDEN,
			ash_error_make(ASH_E_DENIED, "permission denied: the tenant was deleted"));
	gw_view_unref(all);
	return view;
}

struct gw_sample *gw_tenant_sample(const struct gw_request *r, struct gw_sample *all)
{
	const Pb__Tenant *tenant;
	struct gw_sample *sample;
	struct tenant *t;
	uint64_t version;

	if (!all || !r->user.tenant)
		return all;
	t = tenant_of(r);
	tenant = gw_view_find(r->view, GW_KIND(TENANT), r->user.tenant)->pb;
	/* It lacks the objects that are newer than the view by which it is narrowed. */
	version = MIN(all->map_version, r->view->version);
	pthread_mutex_lock(&t->lock);
	if (!t->sample || t->sample->asked_ns != all->asked_ns ||
	    t->sample->map_version < version || t->sampled_version != tenant->version) {
		struct ash_tenant_scope scope = scope_of(r->view, tenant);

		gw_sample_unref(t->sample);
		t->sample = gw_sample_narrow(all, &scope);
		t->sample->map_version = version;
		t->sampled_version = tenant->version;
		ash_tenant_scope_done(&scope);
	}
	sample = t->sample;
	sample->refs++;
	pthread_mutex_unlock(&t->lock);
	gw_sample_unref(all);
	return sample;
}
