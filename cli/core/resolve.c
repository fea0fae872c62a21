// SPDX-License-Identifier: MIT
#include "cli/core/resolve.h"

#include <string.h>

#include "cli/backup/backup.h"
#include "cli/objects/target.h"
#include "cli/replication/replication.h"
#include "cli/security/access.h"
#include "common/base/clean.h"
#include "common/base/pb.h"
#include "common/base/real_name.h"

#define ID_PREFIX "id:"
#define ID_DIGITS_MAX 19

enum source { IN_MAP, IN_REPLICATION, IN_TARGETS, IN_ACCESS, IN_BACKUPS, SOURCES };

/* An option of this @name names such an object, unless a rule says otherwise. */
struct kind {
	const char *name, *noun;
	const char *listing; /* the command that shows its ids */
	const char *field;   /* of its source; the elements have an id and a name */
	enum source source;
	Pb__AccessList list;
};

static const struct kind kinds[] = {
	{"protection-domain", "protection domain", "protection-domain list", "domains", IN_MAP, 0},
	{"fault-set", "fault set", "fault-set list", "fault_sets", IN_MAP, 0},
	{"sds", "SDS", "sds list", "sdss", IN_MAP, 0},
	{"device", "device", "device list", "devices", IN_MAP, 0},
	{"pool", "storage pool", "pool list", "pools", IN_MAP, 0},
	{"volume", "volume", "volume list", "volumes", IN_MAP, 0},
	{"deleted-volume", "deleted volume", "volume list-deleted", "deleted_volumes", IN_MAP, 0},
	{"sdc", "SDC", "sdc list", "sdcs", IN_MAP, 0},
	{"tenant", "tenant", "tenant list", "tenants", IN_MAP, 0},
	{"class", "class", "class list", "classes", IN_MAP, 0},
	{"mdm", "MDM", "mdm list", "mdms", IN_MAP, 0},
	{"snapshot-policy", "snapshot policy", "snapshot-policy list", "snapshot_policies", IN_MAP,
	 0},
	{"group", "replication group", "replication list", "groups", IN_REPLICATION, 0},
	{"backup-target", "backup target", "backup-target list", "backup_targets", IN_BACKUPS, 0},
	{"peer", "peer", "peer list", "peers", IN_REPLICATION, 0},
	{"host-group", "host group", "host-group list", "groups", IN_TARGETS, 0},
	{"user", "user", "user list", "users", IN_ACCESS, PB__ACCESS_LIST__LIST_USERS},
	{"directory", "directory", "directory list", "directories", IN_ACCESS,
	 PB__ACCESS_LIST__LIST_DIRECTORIES},
	{"api-key", "API key", "api-key list", "api_keys", IN_ACCESS,
	 PB__ACCESS_LIST__LIST_API_KEYS},
};

/* The first match counts. NULL matches every noun or verb; "a|b" either. */
static const struct {
	const char *noun, *verb, *option, *kind;
} rules[] = {
	{"user|api-key", "create", "user|api-key", NULL},
	{"login|directory", NULL, "user", NULL},
	{"replication", NULL, "pool", NULL}, /* of the peer */
	{"backup", NULL, "volume", NULL},    /* it need not exist */
	{NULL, NULL, "backup-to", "backup-target"},
	{"volume", "undelete|purge", "volume", "deleted-volume"},
	{"mdm", "add|rename", "name", NULL},
	{"mdm", NULL, "name|member|to|remove", "mdm"},
	{"drill", NULL, "name", "kind"},
	{"security|token", "revoke|create", "name", "kind"},
	{"security", "encrypt", "except|remove-exception", "sdc"},
	{"network", NULL, "from|to", "sds"},
	{"mapping", NULL, "from|to", "sdc"},
	{"snapshot", NULL, "from", "volume"},
	{"cache", NULL, "attach|detach|abandon", "device"},
	{NULL, NULL, "snapshot|like|changed-since", "volume"},
	{NULL, NULL, "node|sdc-name", "sdc"},
	{NULL, NULL, "lost-sds", "sds"},
	{NULL, NULL, "lost-device", "device"},
	{NULL, NULL, "cold-pool", "pool"},
	{NULL, NULL, "default-class", "class"},
};

struct resolver {
	struct cli_args *a;
	Pb__Reply *reply[SOURCES];
};

/* ---------------------------------------------------------------- options */

static bool is_one_of(const char *words, const char *word)
{
	return !words || cli_word_index(words, word, strlen(word)) >= 0;
}

static const struct kind *kind_named(const char *name)
{
	for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++)
		if (!strcmp(kinds[i].name, name))
			return &kinds[i];
	return NULL;
}

/* The members of a replication group are given as VOLUME or VOLUME=NAME. */
static bool is_member(const struct cli_opt *o)
{
	return o->type == CLI_TEXT && !strcmp(o->name, "volume");
}

const char *cli_referent(const struct cli_verb *verb, const struct cli_opt *o)
{
	if (o->type != CLI_NAME && !is_member(o))
		return NULL;
	for (size_t i = 0; i < sizeof(rules) / sizeof(rules[0]); i++)
		if (is_one_of(rules[i].noun, verb->noun) && is_one_of(rules[i].verb, verb->verb) &&
		    is_one_of(rules[i].option, o->name))
			return rules[i].kind;
	return kind_named(o->name) ? o->name : NULL;
}

/* NULL for a kind without ids, such as a site. */
static const struct kind *kind_of(const struct cli_args *a, const struct cli_opt *o)
{
	const char *name = cli_referent(a->verb, o);

	if (strcmp(name, "kind") != 0)
		return kind_named(name);
	name = cli_text(a, "kind");
	if (!*name || is_one_of("sds-stuck|network", name))
		return kind_named("sds");
	for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++)
		if (is_one_of(kinds[i].name, name))
			return &kinds[i];
	return NULL;
}

static bool read_id(const char *text, uint64_t *ret_id)
{
	size_t digits;

	if (strncmp(text, ID_PREFIX, strlen(ID_PREFIX)) != 0)
		return false;
	text += strlen(ID_PREFIX);
	digits = strspn(text, "0123456789");
	*ret_id = strtoull(text, NULL, 10);
	return digits && digits <= ID_DIGITS_MAX && !text[digits];
}

static bool is_real_name(const char *text, struct ash_name *ret_stored)
{
	return ash_name_from_display(text, ret_stored) && strcmp(text, ret_stored->text) != 0;
}

bool cli_needs_resolving(const struct cli_verb *verb, const struct cli_opt *o, const char *text)
{
	const char *name = cli_referent(verb, o);
	const struct kind *kind = name ? kind_named(name) : NULL;
	struct ash_name stored;
	uint64_t id;

	/* Users have no encoded names. */
	return name && (read_id(text, &id) ||
			((!kind || kind->source != IN_ACCESS) && is_real_name(text, &stored)));
}

void cli_expect_volume(struct cli_args *a, char *name, uint64_t id)
{
	Pb__NamedVolume *v = ash_xcalloc(1, sizeof(*v));

	pb__named_volume__init(v);
	v->name = name;
	v->id = id;
	a->expected = ash_xrealloc(a->expected, (a->expected_count + 1) * sizeof(*a->expected));
	a->expected[a->expected_count++] = v;
}

/* A copy that lasts as long as @a. */
static char *keep(struct cli_args *a, const char *text)
{
	a->kept = ash_xrealloc(a->kept, (a->kept_count + 1) * sizeof(*a->kept));
	return a->kept[a->kept_count++] = ash_xstrdup(text);
}

static struct cli_value *value_of(struct cli_args *a, const char *option)
{
	return &a->value[cli_value(a, option) - a->value];
}

/* ---------------------------------------------------------------- objects */

static void select_word(Pb__Selection *select, const char *word)
{
	struct ash_name stored;
	uint64_t id;

	if (read_id(word, &id)) {
		select->volume_ids =
			ash_xrealloc(select->volume_ids, (select->n_volume_ids + 1) * sizeof(id));
		select->volume_ids[select->n_volume_ids++] = id;
	} else if (is_real_name(word, &stored)) {
		select->volumes = (char **)ash_xrealloc((void *)select->volumes,
							(select->n_volumes + 1) * sizeof(char *));
		select->volumes[select->n_volumes++] = ash_xstrdup(stored.text);
	}
}

/* The text may be a member, VOLUME=NAME. */
static void select_text(Pb__Selection *select, const char *text)
{
	ash_auto_free char *volume = ash_xstrdup(text);
	char *rest = strrchr(volume, '=');

	select_word(select, text);
	if (!rest)
		return;
	*rest = '\0';
	select_word(select, volume);
}

/* The layout, and every volume that some option may stand for. */
static Pb__Reply *ask_for_map(const struct cli_args *a, struct ash_error *ret_err)
{
	Pb__Selection *select = ash_pb_clone(&(Pb__Selection)PB__SELECTION__INIT);
	Pb__Reply *reply;

	for (const struct cli_opt *o = a->verb->opts; o->name; o++) {
		const struct cli_value *v = cli_value(a, o->name);

		if (!v->text || !cli_referent(a->verb, o))
			continue;
		for (size_t i = 0; i < (v->count ?: 1); i++)
			if (!v->count || v->list[i])
				select_text(select, v->count ? v->list[i] : v->text);
	}
	select->no_volumes = !select->n_volumes && !select->n_volume_ids;
	reply = cli_query_selected(a, "map", select, ret_err);
	ash_pb_free(select);
	return reply;
}

static Pb__Reply *ask(const struct cli_args *a, const struct kind *kind, struct ash_error *ret_err)
{
	Pb__AccessQuery query = PB__ACCESS_QUERY__INIT;
	Pb__Request req = PB__REQUEST__INIT;
	struct ash_error no_leader;

	if (kind->source == IN_REPLICATION)
		return cli_replication_query(a, ret_err);
	if (kind->source == IN_BACKUPS)
		return cli_backup_query(a, ret_err);
	if (kind->source == IN_TARGETS)
		return cli_query(a, "targets", ret_err);
	/* These run while no MDM leads. */
	if (!strcmp(a->verb->noun, "mdm") && is_one_of("recover|restore", a->verb->verb))
		return cli_query_any(a, "map", &no_leader, ret_err);
	if (kind->source == IN_MAP)
		return ask_for_map(a, ret_err);
	query.list = kind->list;
	req.r_case = PB__REQUEST__R_ACCESS_QUERY;
	req.access_query = &query;
	return cli_access_ask(a, &req, PB__REPLY__R_ACCESS, ret_err);
}

static const ProtobufCFieldDescriptor *field_of(const void *message, const char *name)
{
	return protobuf_c_message_descriptor_get_field_by_name(
		((const ProtobufCMessage *)message)->descriptor, name);
}

#define AT(Type, message, offset)                                                                  \
	(*(Type const *)(const void *)((const char *)(message) + (offset)))
#define FIELD(Type, message, name) AT(Type, message, field_of(message, name)->offset)

/* By @name, or by @id if that is NULL. Finding none is no error. */
static struct ash_error find(struct resolver *r, const struct kind *kind, const char *name,
			     uint64_t id, const void **ret_object)
{
	Pb__Reply **reply = &r->reply[kind->source];
	struct ash_error err = ash_error_ok();
	const ProtobufCFieldDescriptor *list;
	const void *source;

	*ret_object = NULL;
	if (!*reply)
		*reply = ask(r->a, kind, &err);
	if (!*reply)
		return err;
	if (kind->source == IN_ACCESS)
		source = (*reply)->access;
	else if (kind->source == IN_MAP)
		source = (*reply)->query->map;
	else if (kind->source == IN_BACKUPS)
		source = (*reply)->query;
	else if (kind->source == IN_TARGETS)
		source = cli_targets_in(*reply);
	else
		source = (*reply)->query->replication;
	list = field_of(source, kind->field);
	for (size_t i = 0; i < AT(size_t, source, list->quantifier_offset) && !*ret_object; i++) {
		const void *object = AT(void *const *, source, list->offset)[i];

		if (name ? !strcmp(FIELD(char *, object, "name"), name)
			 : FIELD(uint64_t, object, "id") == id)
			*ret_object = object;
	}
	return ash_error_ok();
}

/* The name of a pool or fault set means that object only within its domain. */
static struct ash_error select_domain(struct resolver *r, const struct kind *kind,
				      const void *object)
{
	const Pb__Map *map = r->reply[IN_MAP]->query->map;
	const char *domain = cli_domain_name(map, FIELD(uint64_t, object, "domain"));
	const char *name = FIELD(char *, object, "name");
	Pb__Kind which =
		strcmp(kind->name, "pool") ? PB__KIND__KIND_FAULT_SET : PB__KIND__KIND_POOL;
	struct cli_args *a = r->a;

	if (!cli_is_ambiguous(map, which, name))
		return ash_error_ok();
	if (!cli_has(a, "protection-domain"))
		a->domain = keep(a, domain);
	else if (!cli_given(a, "protection-domain"))
		value_of(a, "protection-domain")->text = keep(a, domain);
	else if (strcmp(cli_text(a, "protection-domain"), domain) != 0)
		return ash_error_make(
			ASH_E_INVALID,
			"%s \"%s\" with that id is in protection domain \"%s\", not \"%s\"",
			kind->noun, name, domain, cli_text(a, "protection-domain"));
	return ash_error_ok();
}

/* Deleted volumes can share a name, so their verbs take the id itself. */
static struct ash_error select_deleted(struct cli_args *a, uint64_t id, char **text)
{
	struct cli_value *v = value_of(a, "id");

	if (v->text)
		return ash_error_make(ASH_E_USAGE, "give either a volume or --id; example: `%s`",
				      a->verb->example);
	v->text = *text + strlen(ID_PREFIX);
	v->number = id;
	*text = NULL;
	return ash_error_ok();
}

static struct ash_error resolve_id(struct resolver *r, const struct kind *kind, uint64_t id,
				   char **text)
{
	const void *object;
	struct ash_error err = find(r, kind, NULL, id, &object);

	if (ash_failed(&err))
		return err;
	if (!object)
		return ash_error_make(ASH_E_NOT_FOUND,
				      "there is no %s with id %llu; see `ashlar %s --json`",
				      kind->noun, (unsigned long long)id, kind->listing);
	if (!strcmp(kind->name, "deleted-volume"))
		return select_deleted(r->a, id, text);
	*text = keep(r->a, FIELD(char *, object, "name"));
	if (!strcmp(kind->name, "volume"))
		cli_expect_volume(r->a, *text, id);
	return is_one_of("pool|fault-set", kind->name) ? select_domain(r, kind, object) : err;
}

/* Leaves @text alone unless it is the real name of an object. */
static struct ash_error resolve_real_name(struct resolver *r, const struct kind *kind, char **text)
{
	struct ash_name stored;
	struct ash_error err;
	const void *object;
	char *kept;

	if (!is_real_name(*text, &stored))
		return ash_error_ok();
	err = find(r, kind, stored.text, 0, &object);
	/* A client may use its volumes without the right to list them. */
	if (!object && err.code != ASH_E_DENIED)
		return err;
	kept = keep(r->a, stored.text);
	for (size_t i = 0; i < r->a->expected_count; i++)
		if (r->a->expected[i]->name == *text)
			r->a->expected[i]->name = kept;
	*text = kept;
	return ash_error_ok();
}

static struct ash_error resolve_word(struct resolver *r, const struct kind *kind, char **text)
{
	uint64_t id;

	return read_id(*text, &id) ? resolve_id(r, kind, id, text)
				   : resolve_real_name(r, kind, text);
}

/* A real name can contain "=" itself, so the whole text is tried first. */
static struct ash_error resolve_member(struct resolver *r, const struct kind *kind, char **text)
{
	const char *given = *text, *rest = strrchr(given, '=');
	struct ash_error err = resolve_word(r, kind, text);
	char *volume, joined[3 * ASH_NAME_MAX];

	if (ash_failed(&err) || *text != given || !rest || strlen(given) > 2 * ASH_NAME_MAX + 1)
		return err;
	volume = keep(r->a, given);
	volume[rest - given] = '\0';
	err = resolve_word(r, kind, &volume);
	snprintf(joined, sizeof(joined), "%s%s", volume, rest);
	*text = keep(r->a, joined);
	return err;
}

static struct ash_error resolve_value(struct resolver *r, const struct cli_opt *o, char **text)
{
	struct ash_error err = ash_error_ok();
	const struct kind *kind;
	const char *given = *text;
	struct cli_value ignored;

	if (!is_member(o) && !cli_needs_resolving(r->a->verb, o, given))
		return err;
	kind = kind_of(r->a, o);
	if (kind && is_member(o))
		return resolve_member(r, kind, text);
	if (kind)
		err = resolve_word(r, kind, text);
	return ash_failed(&err) || *text != given ? err : cli_value_parse(o, given, &ignored);
}

static struct ash_error resolve_option(struct resolver *r, const struct cli_opt *o)
{
	struct cli_value *v = value_of(r->a, o->name);
	struct ash_error err = ash_error_ok();

	if (!v->text || !cli_referent(r->a->verb, o))
		return err;
	if (!v->count)
		return resolve_value(r, o, &v->text);
	for (size_t i = 0; i < v->count && !ash_failed(&err); i++)
		err = resolve_value(r, o, &v->list[i]);
	v->text = v->list[v->count - 1];
	return err;
}

struct ash_error cli_resolve_ids(const struct cli_args *a, const char *option, uint64_t *ret_ids)
{
	const struct cli_value *v = cli_value(a, option);
	const struct kind *kind = kind_named(option) ?: kind_of(a, &a->verb->opts[v - a->value]);
	struct resolver r = {.a = (struct cli_args *)a};
	struct ash_error err = ash_error_ok();

	if (v->count && !strcmp(option, "volume")) {
		Pb__Selection select = PB__SELECTION__INIT;

		select.volumes = v->list;
		select.n_volumes = v->count;
		r.reply[IN_MAP] = cli_query_selected(a, "map", &select, &err);
	}
	for (size_t i = 0; v->text && i < (v->count ?: 1) && !ash_failed(&err); i++) {
		const char *name = v->count ? v->list[i] : v->text;
		const void *object;

		err = find(&r, kind, name, 0, &object);
		if (object)
			ret_ids[i] = FIELD(uint64_t, object, "id");
		else if (!ash_failed(&err))
			err = ash_error_make(ASH_E_NOT_FOUND,
					     "there is no %s \"%s\"; see `ashlar %s`", kind->noun,
					     name, kind->listing);
	}
	ash_pb_free(r.reply[kind->source]);
	return err;
}

struct ash_error cli_resolve(struct cli_args *a)
{
	struct ash_error err = ash_error_ok();
	struct resolver r = {.a = a};

	/* The domain comes first, since pools and fault sets are compared with it. */
	for (int pass = 0; pass < 2; pass++)
		for (const struct cli_opt *o = a->verb->opts; o && o->name && !ash_failed(&err);
		     o++)
			if ((strcmp(o->name, "protection-domain") != 0) == pass)
				err = resolve_option(&r, o);
	for (size_t i = 0; i < SOURCES; i++)
		pb__reply__free_unpacked(r.reply[i], NULL);
	return err;
}
