// SPDX-License-Identifier: MIT
#include "cli/ops/what_if.h"

#include <string.h>

#include "cli/core/states.h"
#include "common/base/pb.h"
#include "common/map/loss.h"
#include "simulate/predict.h"

#define KINDS "device|sds|fault-set|site"
/* Above so many devices, the list simulates only the worst failure of each kind. */
#define SIMULATED_DEVICES_MAX 64

/* clang-format off */
#define SETTING(option, what, text) {.name = (option), .type = CLI_TEXT, .arg = (what), .help = (text)}
#define MODEL_OPTS \
	{.name = "compare", .type = CLI_TEXT, .arg = "POLICY", .many = true, \
	 .help = "another rebuild policy, such as favor-app,concurrent=2"}, \
	SETTING("app", "RATE", "application throughput of each pool (default: the present one)"), \
	SETTING("device-iops", "N", "small-block IOPS per device, with a full queue (default: as measured)"), \
	SETTING("device-read", "RATE", "read bandwidth per device (default: as measured)"), \
	SETTING("device-write", "RATE", "write bandwidth per device (default: as measured)"), \
	SETTING("network", "RATE", "per SDS and direction (default: its link speed, or 10Gbit)")

static const char *const setting_keys[] = {"app", "device-iops", "device-read", "device-write", "network"};
#define SETTINGS (sizeof(setting_keys) / sizeof(setting_keys[0]))

const struct cli_opt cli_what_if_opts[] = {
	{CLI_NAME_OPT("device", "the device that fails")},
	{CLI_NAME_OPT("sds", "the SDS that fails")},
	{CLI_NAME_OPT("fault-set", "the fault set that fails")},
	{CLI_NAME_OPT("site", "the site that fails")},
	{.name = "kind", .type = CLI_CHOICE, .choices = KINDS, .help = "list only failures of this kind"},
	{CLI_NAME_OPT("pool", "consider only this pool")},
	{CLI_DOMAIN_IF_SEVERAL},
	{.name = "all-policies", .type = CLI_FLAG, .help = "compare one policy of each kind"},
	MODEL_OPTS,
	{0},
};

const struct cli_opt cli_predict_opts[] = {
	{CLI_NAME_OPT("pool", "storage pool"), .bare = true, .implied = true},
	{CLI_DOMAIN_IF_SEVERAL},
	MODEL_OPTS,
	{0},
};
/* clang-format on */

struct inquiry {
	const struct cli_args *a;
	Pb__Reply *map, *status, *rates;
	struct predict_cluster cluster;
	struct predict_question question;
	const char *settings[2 * SETTINGS + 1];
};

static void inquiry_done(struct inquiry *in)
{
	ash_pb_free(in->map);
	ash_pb_free(in->status);
	ash_pb_free(in->rates);
}

/* ---------------------------------------------------------------- the question */

static struct ash_error read_options(struct inquiry *in)
{
	const struct cli_value *compare = cli_value(in->a, "compare");
	struct predict_question *q = &in->question;
	const char **at = in->settings;

	if (compare->count > PREDICT_POLICIES_MAX)
		return ash_error_make(ASH_E_USAGE, "--compare: at most %d policies can be compared",
				      PREDICT_POLICIES_MAX);
	for (size_t i = 0; i < compare->count; i++)
		q->policies[q->policy_count++] = compare->list[i];
	for (size_t i = 0; i < SETTINGS; i++)
		if (cli_given(in->a, setting_keys[i])) {
			*at++ = setting_keys[i];
			*at++ = cli_text(in->a, setting_keys[i]);
		}
	q->settings = in->settings;
	return predict_check(q);
}

static bool is_told(const Pb__Map *map, const Pb__QueryReply *status)
{
	for (size_t i = 0; i < map->n_pools; i++)
		if (map->pools[i]->had_volume && !map->pools[i]->table &&
		    !cli_told(status, map->pools[i]->id))
			return false;
	return true;
}

/* A new MDM leader needs a moment to hear from all SDSs. */
static struct ash_error read_cluster(struct inquiry *in)
{
	struct ash_error err = ash_error_ok(), no_rates; /* an MDM may predate them */
	const Pb__Pool *pool = NULL;

	do {
		ash_pb_free(in->map);
		ash_pb_free(in->status);
		in->map = cli_query_tables(in->a, &err);
		in->status = in->map ? cli_query(in->a, "status", &err) : NULL;
	} while (in->status && !is_told(in->map->query->map, in->status->query) &&
		 cli_pause(in->a));
	if (!in->status)
		return err;
	in->rates = cli_query(in->a, "io-rates", &no_rates);
	in->cluster = (struct predict_cluster){in->map->query->map, in->status->query,
					       in->rates ? in->rates->query : NULL};
	if (cli_given(in->a, "pool"))
		err = cli_find_pool(in->cluster.map, cli_text(in->a, "pool"),
				    cli_text(in->a, "protection-domain"), &pool);
	in->question.pool = pool ? pool->id : 0;
	return err;
}

static const char *const target_options[] = {NULL, "device", "sds", "fault-set", "site"};

static struct ash_error read_kind(struct inquiry *in)
{
	const struct cli_args *a = in->a;
	unsigned given = cli_given(a, "kind");

	for (unsigned kind = 1; kind <= ASH_LOSS_SCOPES; kind++)
		if (cli_given(a, target_options[kind])) {
			in->question.kind = (Pb__FailureKind)kind;
			given++;
		}
	in->question.all_policies = cli_given(a, "all-policies");
	if (given > 1)
		return ash_error_make(
			ASH_E_USAGE,
			"give only one of --device, --sds, --fault-set, --site and --kind");
	if (!in->question.kind && (in->question.all_policies || cli_given(a, "compare")))
		return ash_error_make(ASH_E_USAGE,
				      "to compare policies, name what fails with --device, "
				      "--sds, --fault-set or --site");
	return ash_error_ok();
}

static struct ash_error find_target(struct inquiry *in, Pb__Prediction *const *list)
{
	static const char *const nouns[] = {NULL, "device", "SDS", "fault set", "site"};
	struct predict_question *q = &in->question;
	const char *name = cli_text(in->a, target_options[q->kind]);
	const char *domain = cli_text(in->a, "protection-domain");
	const Pb__Map *map = in->cluster.map;

	for (; *list; list++) {
		const Pb__FaultSet *set =
			cli_find(map->fault_sets, map->n_fault_sets, (*list)->target);

		if ((*list)->kind != q->kind || strcmp((*list)->name, name) != 0 ||
		    (set && *domain && strcmp(cli_domain_name(map, set->domain), domain) != 0))
			continue;
		if (q->target)
			return cli_ambiguous(map, PB__KIND__KIND_FAULT_SET, name);
		q->target = (*list)->target;
	}
	if (q->target)
		return ash_error_ok();
	return ash_error_make(ASH_E_NOT_FOUND,
			      "there is no %s \"%s\"; see `ashlar rebuild what-if`", nouns[q->kind],
			      name);
}

/* ---------------------------------------------------------------- the answers */

static int fail(const struct cli_args *a, struct ash_error err)
{
	ash_error_wrap(&err, "%s %s: ", a->verb->noun, a->verb->verb);
	return cli_fail(a, &err);
}

static int answer_one(const struct inquiry *in)
{
	Pb__Prediction *p = NULL;
	struct ash_error err = predict_run(&in->cluster, &in->question, &p);
	int code = p ? cli_show_prediction(in->a, p) : fail(in->a, err);

	ash_pb_free(p);
	return code;
}

static bool is_wanted(const struct inquiry *in, const Pb__Prediction *p)
{
	const char *domain = cli_text(in->a, "protection-domain");
	bool in_scope = !in->question.pool && !*domain;

	for (size_t i = 0; i < p->n_pools; i++)
		in_scope |=
			in->question.pool
				? p->pools[i]->pool == in->question.pool
				: !strcmp(cli_pool_domain_name(in->cluster.map, p->pools[i]->pool),
					  domain);
	return in_scope && (!cli_given(in->a, "kind") || p->kind == cli_number(in->a, "kind") + 1);
}

static uint64_t lost_bytes(const Pb__Prediction *p)
{
	return p->degraded_bytes + p->lost_shard_bytes;
}

/* Drops the unwanted scenarios, and replaces others with their simulation. */
static struct ash_error refine(const struct inquiry *in, Pb__Prediction **list)
{
	size_t count = 0, worst[ASH_LOSS_SCOPES + 1] = {0};
	struct predict_question q = in->question;
	struct ash_error err = ash_error_ok();

	for (Pb__Prediction **at = list, *p; (p = *at); at++) {
		*at = NULL;
		if (!is_wanted(in, p)) {
			ash_pb_free(p);
			continue;
		}
		if (!worst[p->kind] || lost_bytes(p) > lost_bytes(list[worst[p->kind] - 1]))
			worst[p->kind] = count + 1;
		list[count++] = p;
	}
	for (size_t i = 0; i < count && !ash_failed(&err); i++) {
		Pb__Prediction *old = list[i];

		if (in->cluster.map->n_devices > SIMULATED_DEVICES_MAX && worst[old->kind] != i + 1)
			continue;
		q.kind = old->kind;
		q.target = old->target;
		err = predict_run(&in->cluster, &q, &list[i]);
		if (!ash_failed(&err))
			ash_pb_free(old);
	}
	return err;
}

int cli_what_if(const struct cli_args *a)
{
	__attribute__((cleanup(inquiry_done))) struct inquiry in = {.a = a};
	struct ash_error err = read_kind(&in);
	Pb__Prediction **list = NULL;
	int code;

	if (!ash_failed(&err))
		err = read_options(&in);
	if (!ash_failed(&err))
		err = read_cluster(&in);
	if (!ash_failed(&err))
		err = predict_survey(&in.cluster, &list);
	if (list)
		err = in.question.kind ? find_target(&in, list) : refine(&in, list);
	if (ash_failed(&err))
		code = fail(a, err);
	else
		code = in.question.kind ? answer_one(&in) : cli_show_scenarios(a, list);
	predict_survey_free(list);
	return code;
}

int cli_predict(const struct cli_args *a)
{
	__attribute__((cleanup(inquiry_done))) struct inquiry in = {.a = a,
								    .question.all_policies = true};
	struct ash_error err = read_options(&in);

	if (!ash_failed(&err))
		err = read_cluster(&in);
	if (ash_failed(&err))
		return fail(a, err);
	predict_aim_at_pool(&in.cluster, &in.question);
	return answer_one(&in);
}
