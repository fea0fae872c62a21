// SPDX-License-Identifier: MIT
#include "cli/snapshot/losses.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/replication/replication.h"
#include "cli/server/agents.h"
#include "common/base/clean.h"
#include "common/base/gate.h"
#include "common/base/pb.h"
#include "common/map/replication/replication.h"

#define QUERY_MS 3000 /* the notes are not worth more of the command's time */
#define NAMES_SHOWN 12

static bool is_given(const struct cli_args *a, const char *option)
{
	return cli_has(a, option) && cli_given(a, option);
}

static bool is_deletion(const struct cli_losses *l)
{
	return l->row->kind == ASH_DESTROYS_VOLUMES;
}

/* ---------------------------------------------------------------- before */

static bool descends_from(const Pb__Map *map, const Pb__Volume *vol, uint64_t ancestor)
{
	while (vol && vol->parent != ancestor)
		vol = cli_find(map->volumes, map->n_volumes, vol->parent);
	return vol;
}

static bool goes_with(const struct cli_args *a, const Pb__Map *map, const Pb__Volume *named,
		      const Pb__Volume *vol)
{
	Pb__DeleteMode mode = cli_has(a, "mode") ? (Pb__DeleteMode)cli_number(a, "mode") : 0;

	if (is_given(a, "delete-snapshots"))
		return vol->parent == named->id && vol->policy;
	if (vol == named)
		return mode != PB__DELETE_MODE__DELETE_DESCENDANTS_ONLY;
	if (mode == PB__DELETE_MODE__DELETE_WHOLE_VTREE)
		return vol->vtree == named->vtree && vol->lineage == named->lineage;
	return mode && descends_from(map, vol, named->id);
}

static bool is_test_clone(const struct cli_args *a, const Pb__Reply *groups, uint64_t volume)
{
	const Pb__GroupStatus *g =
		groups ? cli_replication_find(groups->query->replication, cli_text(a, "group"),
					      &(struct ash_error){0})
		       : NULL;

	for (size_t i = 0; g && i < g->n_test_volumes; i++)
		if (g->test_volumes[i] == volume)
			return true;
	return false;
}

/* For a command that names no volume. Others may delete or revert theirs at the same time. */
static bool is_implied(const struct cli_args *a, const Pb__Map *map, const Pb__Reply *groups,
		       const Pb__Volume *vol)
{
	const Pb__Volume *former;

	if (!strcmp(a->verb->noun, "replication"))
		return is_test_clone(a, groups, vol->id);
	if (!is_given(a, "in-place"))
		return is_given(a, "group") && vol->group == cli_number(a, "group");
	former = ASH_PB_FIND(map, deleted_volumes, id, cli_number(a, "id"));
	return former && former->contents_of == vol->id;
}

static bool is_named(const struct cli_args *a, const Pb__Map *map, const struct cli_value *subject,
		     const Pb__Volume *vol)
{
	const Pb__Volume *named;

	for (size_t i = 0; i + 1 < subject->count; i++)
		if (!strcmp(subject->list[i], vol->name))
			return true;
	named = cli_volume_named(map, subject->text);
	return named && goes_with(a, map, named, vol);
}

static struct cli_args briefly(const struct cli_args *a)
{
	struct cli_args step = *a;

	step.deadline_ms = cli_now_ms() + (a->timeout_ms < QUERY_MS ? a->timeout_ms : QUERY_MS);
	return step;
}

static Pb__Reply *query(const struct cli_args *a, const Pb__Selection *select)
{
	struct cli_args step = briefly(a);
	struct ash_error err;

	return select ? cli_query_selected(&step, "map", select, &err)
		      : cli_query(&step, "map", &err);
}

static Pb__Reply *query_groups(const struct cli_args *a)
{
	struct cli_args step = briefly(a);
	struct ash_error err;

	return strcmp(a->verb->noun, "replication") != 0 ? NULL
							 : cli_replication_query(&step, &err);
}

void cli_losses_begin(const struct cli_args *a, const struct ash_destructive *row,
		      const struct cli_value *subject, struct cli_losses *ret_losses)
{
	struct cli_losses l = {.row = row};
	Pb__Selection select = PB__SELECTION__INIT;
	cli_auto_reply Pb__Reply *groups = query_groups(a);
	const Pb__Map *map;

	if (subject) {
		select.volumes = subject->count ? subject->list : (char **)&subject->text;
		select.n_volumes = subject->count ?: 1;
	}
	l.before = query(a, subject ? &select : NULL);
	map = l.before ? l.before->query->map : NULL;
	if (map)
		l.at_risk = (const Pb__Volume **)ash_xcalloc(map->n_volumes + 1, sizeof(void *));
	for (size_t i = 0; map && i < map->n_volumes; i++)
		if (!map->volumes[i]->owner &&
		    (subject ? is_named(a, map, subject, map->volumes[i])
			     : is_implied(a, map, groups, map->volumes[i])))
			l.at_risk[l.count++] = map->volumes[i];
	*ret_losses = l;
}

static char *names_of(const Pb__Volume *const *volumes, size_t count)
{
	char *text = NULL;
	size_t bytes;
	FILE *out = open_memstream(&text, &bytes);

	if (!out)
		abort();
	for (size_t i = 0; i < count && i < NAMES_SHOWN; i++)
		fprintf(out, "%s\"%s\"", i ? ", " : "", volumes[i]->name);
	if (count > NAMES_SHOWN)
		fprintf(out, " and %zu more", count - NAMES_SHOWN);
	fclose(out);
	return text;
}

char *cli_losses_foresee(const struct cli_losses *l)
{
	return l->count ? names_of(l->at_risk, l->count) : NULL;
}

bool cli_losses_are_retained(const struct cli_losses *l)
{
	for (size_t i = 0; i < l->count; i++) {
		const Pb__Map *map = l->before->query->map;
		const Pb__Pool *pool = cli_find(map->pools, map->n_pools, l->at_risk[i]->pool);

		if (pool && !pool->undelete_s)
			return false;
	}
	return true;
}

/* ---------------------------------------------------------------- after */

/* Without a terminal, a command that has nothing to offer stays as silent as scripts know it. */
static void note_for_good(const struct cli_args *a, const char *what, const char *names)
{
	if (isatty(STDERR_FILENO))
		fprintf(stderr, "ashlar: note: %s %s cannot be undone%s\n", what, names,
			is_given(a, "purge") ? ""
					     : "; see `ashlar pool set --help` for the retention");
}

/* @names: of what @kept stands for; @several only if it is purgeable. */
static void note_kept(const Pb__Volume *kept, const char *names, bool several)
{
	json_auto_t *until = ash_json_time(kept->purge_unix_s);

	if (kept->purgeable)
		fprintf(stderr, "ashlar: note: %s %s kept until %s, as long as the pool has room\n",
			names, several ? "are" : "is", json_string_value(until));
	else
		fprintf(stderr,
			"ashlar: note: %s is retained and keeps its space until %s; "
			"`ashlar volume purge --id %" PRIu64 "` frees it now\n",
			names, json_string_value(until), kept->id);
}

static void report_deleted(const struct cli_args *a, const struct cli_losses *l, const Pb__Map *map)
{
	ash_auto_free const Pb__Volume **kept = ash_xcalloc(l->count, sizeof(*kept));
	ash_auto_free const Pb__Volume **gone = ash_xcalloc(l->count, sizeof(*gone));
	size_t kept_count = 0, gone_count = 0;

	for (size_t i = 0; i < l->count; i++) {
		uint64_t id = l->at_risk[i]->id;
		const Pb__Volume *deleted = ASH_PB_FIND(map, deleted_volumes, id, id);

		if (deleted)
			kept[kept_count++] = deleted;
		else if (!cli_find(map->volumes, map->n_volumes, id))
			gone[gone_count++] = l->at_risk[i];
	}
	if (gone_count) {
		ash_auto_free char *names = names_of(gone, gone_count);

		note_for_good(a, "the deletion of", names);
	}
	if (kept_count) {
		ash_auto_free char *names = names_of(kept, kept_count);

		if (kept[0]->purgeable)
			note_kept(kept[0], names, kept_count > 1);
		for (size_t i = 0; i < kept_count; i++) {
			ash_auto_free char *name = names_of(&kept[i], 1);

			if (!kept[i]->purgeable)
				note_kept(kept[i], name, false);
		}
		fprintf(stderr,
			"ashlar: note: to undo, run `ashlar volume undelete --%s %" PRIu64 "`\n",
			kept_count > 1 ? "deletion" : "id",
			kept_count > 1 ? kept[0]->deleted_version : kept[0]->id);
	}
}

static bool marks_contents(const Pb__Map *map)
{
	return map->system && ash_gate_has(ASH_GATE_OF(map->system), ASH_GATE_OPERATORS);
}

/*
 * Before the feature "operators", former contents are the only snapshot that no cut has made. Their
 * parent is the volume, unless that has left the vtree.
 */
static bool is_former(const Pb__Map *map, const Pb__Volume *vol, const Pb__Volume *was,
		      const Pb__Volume *now)
{
	if (marks_contents(map))
		return vol->contents_of == was->id;
	return vol->type == PB__VOLUME_TYPE__VOLUME_SNAPSHOT && !vol->group &&
	       vol->vtree == was->vtree &&
	       vol->parent == (now->vtree == was->vtree ? was->id : was->parent);
}

static const Pb__Volume *find_former(const struct cli_losses *l, const Pb__Map *map,
				     const Pb__Volume *was, const Pb__Volume *now)
{
	const Pb__Map *before = l->before->query->map;

	for (size_t i = map->n_deleted_volumes; i-- > 0;) {
		const Pb__Volume *vol = map->deleted_volumes[i];

		if (vol->deleted_version > before->version && is_former(before, vol, was, now) &&
		    !cli_find(before->volumes, before->n_volumes, vol->id))
			return vol;
	}
	return NULL;
}

static const Pb__Volume *find_equal_snapshot(const Pb__Map *map, const Pb__Volume *vol)
{
	for (size_t i = 0; vol->layer && i < map->n_volumes; i++)
		if (map->volumes[i]->layer == vol->layer && map->volumes[i] != vol &&
		    map->volumes[i]->type == PB__VOLUME_TYPE__VOLUME_SNAPSHOT &&
		    !map->volumes[i]->owner)
			return map->volumes[i];
	return NULL;
}

static void report_overwritten(const struct cli_args *a, const struct cli_losses *l,
			       const Pb__Map *map, const Pb__Volume *was)
{
	const Pb__Volume *now = cli_find(map->volumes, map->n_volumes, was->id), *former, *equal;
	char what[ASH_NAME_MAX + 40];

	if (!now || now->revert_request == was->revert_request)
		return;
	former = find_former(l, map, was, now);
	equal = find_equal_snapshot(l->before->query->map, was);
	snprintf(what, sizeof(what), "the former data of \"%s\"", was->name);
	if (former) {
		note_kept(former, what, false);
		fprintf(stderr,
			"ashlar: note: to %s, run `ashlar volume undelete --id %" PRIu64 "%s`\n",
			former->contents_of ? "undo" : "get it as a snapshot", former->id,
			former->contents_of ? " --in-place" : "");
	} else if (!equal) {
		note_for_good(a, "the loss of", what);
	} else if (isatty(STDERR_FILENO)) {
		fprintf(stderr, "ashlar: note: snapshot \"%s\" has %s\n", equal->name, what);
	}
}

void cli_losses_report(const struct cli_args *a, const struct cli_losses *l, bool succeeded)
{
	ash_auto_free uint64_t *ids = ash_xcalloc(l->count + 1, sizeof(*ids));
	Pb__Selection select = PB__SELECTION__INIT;
	cli_auto_reply Pb__Reply *after = NULL;

	if (!l->count || (!succeeded && (is_deletion(l) || l->count == 1)))
		return;
	for (size_t i = 0; i < l->count; i++)
		ids[i] = l->at_risk[i]->id;
	select.volume_ids = ids;
	select.n_volume_ids = l->count;
	after = query(a, is_deletion(l) || marks_contents(l->before->query->map) ? &select : NULL);
	fflush(a->out);
	if (after && is_deletion(l))
		report_deleted(a, l, after->query->map);
	for (size_t i = 0; after && !is_deletion(l) && i < l->count; i++)
		report_overwritten(a, l, after->query->map, l->at_risk[i]);
}

void cli_losses_done(struct cli_losses *l)
{
	ash_pb_free(l->before);
	free((void *)l->at_risk);
}
