// SPDX-License-Identifier: MIT
/*
 * ETags and If-Match. An ETag covers an object's settings, not its state or usage. It is derived
 * from preconditions that describe those settings, and the MDM tests them when it applies a change.
 */
#include <inttypes.h>
#include <string.h>

#include "common/attr/tag.h"
#include "common/base/clean.h"
#include "common/map/replication/replication.h"
#include "common/shared/chunk_pg.h"
#include "gateway/v1/resources/backups/backup.h"
#include "gateway/v1/resources/drills/drill.h"
#include "gateway/v1/resources/replication/replication.h"
#include "gateway/v1/resources/security/access.h"
#include "gateway/v1/resources/storage.h"
#include "gateway/v1/resources/targets/target.h"
#include "gateway/v1/resources/tenants/tenant.h"

extern const struct v1_resource v1_floating_portal;

const struct ash_attr v1_etag_attr = {
	"etag", ASH_ATTR_TEXT, "Changes with its settings; send it as If-Match, with the quotes"};
const struct ash_attr v1_match_header = {"If-Match", ASH_ATTR_TEXT,
					 "Refuse the change unless the object still has this etag",
					 .min = 1, .feature = ASH_GATE_CONDITIONAL_CHANGES};

/**
 * struct subject - where the MDM keeps the objects of a resource.
 * @list: in pb.Secrets. Without it and @locate, the object is in the map.
 * @fields: what identifies an element of @list, and the settings that no patchable row stores.
 * @locate: adds the preconditions itself.
 */
struct subject {
	const struct v1_resource *resource;
	const char *list, *fields;
	void (*locate)(const struct v1_call *c, const struct gw_object *o, Pb__Request *terms);
};

static Pb__Precondition *add(Pb__Request *terms, Pb__Kind kind, uint64_t id, const char *list)
{
	Pb__Precondition *p = ash_field_add_message(ash_field_make(terms, "/preconditions"));

	p->kind = kind;
	p->id = kind ? id : 0;
	if (list)
		ash_field_add_text(ash_field_make(p, "list"), list);
	return p;
}

/* Completes @p. @fields are separated by spaces, and may be NULL. */
static void cover(Pb__Precondition *p, const void *message, const char *fields)
{
	ash_auto_free char *copy = fields ? ash_xstrdup(fields) : NULL;
	char *rest = copy, *path;

	while ((path = strsep(&rest, " ")))
		ash_field_add_text(ash_field_make(p, "fields"), path);
	p->tag = ash_tag(message, p->fields, p->n_fields);
}

static void cover_system(const struct v1_call *c, Pb__Request *terms, const char *fields)
{
	cover(add(terms, GW_KIND(NONE), 0, NULL), gw_view_system(c->r->view)->pb, fields);
}

static void locate_cache(const struct v1_call *c, const struct gw_object *o, Pb__Request *terms)
{
	GW_EACH(c->r->view, GW_KIND(SDS), sds)
		if (ASH_PB_FIND((const Pb__Sds *)sds->pb, caches, id, o->id))
			cover(add(terms, GW_KIND(SDS), sds->id, "caches"), o->pb, "id path mode");
}

static void locate_address(const struct v1_call *c, const struct gw_object *o, Pb__Request *terms)
{
	const Pb__CmdSdsAddress *entry = o->pb;
	const Pb__Sds *sds = gw_view_find(c->r->view, GW_KIND(SDS), entry->sds)->pb;

	for (size_t i = 0; i < sds->n_extra_addresses; i++) {
		const Pb__SdsAddress *a = sds->extra_addresses[i];

		if (a->port != entry->address->port || a->ip.len != 16 ||
		    memcmp(a->ip.data, entry->address->ip.data, 16) != 0)
			continue;
		cover(add(terms, GW_KIND(SDS), sds->id, "extra_addresses"), a, "ip port role");
		return;
	}
	cover(add(terms, GW_KIND(SDS), sds->id, NULL), sds, "primary_role");
}

static void locate_mdm(const struct v1_call *c, const struct gw_object *o, Pb__Request *terms)
{
	cover(add(terms, GW_KIND(MDM), o->id, NULL), o->pb, "name role extra_client_addresses");
	cover_system(c, terms, "mdm_sites");
}

static void locate_transfer(const struct v1_call *c, const struct gw_object *o, Pb__Request *terms)
{
	add(terms, GW_KIND(SDC), o->id, NULL);
}

static void locate_encryption(const struct v1_call *c, const struct gw_object *o,
			      Pb__Request *terms)
{
	cover_system(c, terms, "encryption trust_rdma encryption_version");
}

static void locate_security(const struct v1_call *c, const struct gw_object *o, Pb__Request *terms)
{
	cover_system(c, terms, "security_mode");
}

#define THRESHOLDS "alert_high_pct alert_critical_pct"
#define HOSTS(list) list ".name " list ".user " list ".target_user"

/* clang-format off */
static const struct subject subjects[] = {
	{&v1_system, .fields = THRESHOLDS},
	{&v1_pool, .fields = THRESHOLDS " pg_goal"},
	{&v1_volume, .fields = "pool source_policy secure_until_unix_s"},
	{&v1_tenant, .fields = "quotas.pool quotas.provisioned class_quotas"},
	{&v1_mapping, .fields = "probe service.own_limits"},
	{&v1_sdc, .fields = "plaintext_allowed"},
	{&v1_sds, .fields = "maintenance leaving"},
	{&v1_device, .fields = "sds leaving"},
	{&v1_cache, .locate = locate_cache},
	{&v1_sds_address, .locate = locate_address},
	{&v1_mdm, .locate = locate_mdm},
	{&v1_transfer, .locate = locate_transfer},
	{&v1_encryption, .locate = locate_encryption},
	{&v1_security, .locate = locate_security},
	{&v1_target, "targets.publications",
	 "volume target_name read_only suspended host_group lun limits " HOSTS("initiators")},
	{&v1_target_node, "targets.nodes", "sdc drained"},
	{&v1_host_group, "targets.groups", "id " HOSTS("target.initiators")},
	{&v1_floating_portal, "targets.floating", "id"},
	{&v1_backup_target, "backups.targets", "id"},
	{&v1_peer, "replication.peers", "id"},
	{&v1_replication_group, "replication.groups", "id role paused members.volume"},
	{&v1_drill, "drills.drills", "id"},
	{&v1_drill_schedule, "drills.schedules", "name"},
	{&v1_user, "access.users", "id temporary"},
	{&v1_api_key, "access.api_keys", "id"},
	{&v1_directory, "access.directories", "id"},
	{&v1_directory_grant, "access.directory_grants", "id"},
	{&v1_exception, "access.exceptions", "address role sdc"},
	{&v1_syslog_server, "access.syslog", "address port tcp facility"},
	{&v1_credential, "security.credentials", "kind name role revoked enrolled_unix_ms"},
	{&v1_join_token, "security.tokens", "kind name role expires_unix_ms"},
};
/* clang-format on */

static struct subject subject_of(const struct v1_resource *resource)
{
	for (size_t i = 0; i < sizeof(subjects) / sizeof(subjects[0]); i++)
		if (subjects[i].resource == resource)
			return subjects[i];
	return (struct subject){resource};
}

struct ash_error v1_verify_subject(const struct v1_resource *resource)
{
	struct subject s = subject_of(resource);

	if (resource->load && (resource->patch || resource->remove) && !s.list && !s.locate)
		return ash_error_make(ASH_E_INTERNAL, "etag.c does not say where the MDM has it");
	return ash_error_ok();
}

/* A request with nothing but preconditions. A report, such as an event, has none. */
static Pb__Request *terms_of(const struct v1_call *c, const struct v1_resource *resource,
			     const struct gw_object *o)
{
	Pb__Request *terms = ash_message_new(&pb__request__descriptor);
	struct subject s = subject_of(resource);
	Pb__Precondition *p;

	if (s.locate)
		s.locate(c, o, terms);
	if (s.locate || (resource->load && !s.list))
		return terms;
	p = add(terms, s.list ? GW_KIND(NONE) : resource->kind, o->id, s.list);
	for (const struct ash_attr *attr = resource->table->attrs; attr->name; attr++)
		if (attr->stored && ash_attr_accepts(attr, ASH_FOR_PATCH))
			ash_field_add_text(ash_field_make(p, "fields"),
					   attr->stored + (*attr->stored == '!'));
	cover(p, o->pb, s.fields);
	return terms;
}

void v1_etag(const struct v1_call *c, const struct v1_resource *resource, const struct gw_object *o,
	     char ret_etag[GW_ETAG_BYTES])
{
	Pb__Request *terms = terms_of(c, resource, o);
	uint64_t tag = ash_mix64(o->id);

	for (size_t i = 0; i < terms->n_preconditions; i++)
		tag = ash_mix64(tag ^ terms->preconditions[i]->tag);
	snprintf(ret_etag, GW_ETAG_BYTES, "\"%016" PRIx64 "\"", tag);
	ash_pb_free(terms);
}

/* ---------------------------------------------------------------- If-Match */

/* A weak tag never matches (RFC 9110, 13.1.1). */
static bool lists(const char *header, const char *etag)
{
	ash_auto_free char *copy = ash_xstrdup(header);
	char *rest = copy, *item;

	while ((item = strsep(&rest, ", \t")))
		if (!strcmp(item, etag))
			return true;
	return false;
}

static bool is_conditional(const struct v1_call *c)
{
	return c->r->if_match && strcmp(c->r->if_match, "*") != 0;
}

bool v1_check_match(struct v1_call *c)
{
	const char *header = v1_match_header.name;
	char etag[GW_ETAG_BYTES];

	if (!is_conditional(c))
		return true;
	if (!c->object)
		return v1_fail(c, V1_PRECONDITION_FAILED, header, "A collection has no ETag");
	v1_etag(c, c->resource, c->object, etag);
	if (!lists(c->r->if_match, etag))
		return v1_fail(c, V1_PRECONDITION_FAILED, header,
			       "The %s has changed since it was read, or If-Match is not its ETag",
			       c->resource->table->name);
	return !c->action || c->action->reads ||
	       v1_require_feature(c, v1_match_header.feature, header);
}

void v1_pin_subject(struct v1_call *c)
{
	ash_pb_free(c->terms);
	c->terms = NULL;
	if (c->object && !c->is_repeat && (is_conditional(c) || c->action->rewrites) &&
	    v1_features(c) & ASH_GATE_CONDITIONAL_CHANGES)
		c->terms = terms_of(c, c->resource, c->object);
}
