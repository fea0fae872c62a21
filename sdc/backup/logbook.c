// SPDX-License-Identifier: MIT
/* The MDM's record of which backups exist. Absence from a listing alone proves nothing. */
#include <stdio.h>
#include <string.h>

#include "common/base/clean.h"
#include "sdc/backup/backup_int.h"

void ash_logbook_open(struct ash_logbook *l, const char *system, const Pb__BackupTarget *target)
{
	*l = (struct ash_logbook){system, json_object(), !target->has_logbook};
	for (size_t i = 0; i < target->n_logbook; i++)
		ash_logbook_add(l, target->logbook[i]);
}

void ash_logbook_add(struct ash_logbook *l, const char *id)
{
	if (l->ids && ash_backup_is_id(id))
		json_object_set_new(l->ids, id, json_true());
}

void ash_logbook_release(struct ash_logbook *l, const char *id)
{
	json_object_del(l->ids, id);
}

/* Without a record, a chain that no manifest names may be a backup whose manifest is missing. */
static void add_unclaimed_chains(struct ash_logbook *l, struct ash_catalog *c)
{
	json_auto_t *bases = json_object();
	char id[ASH_BACKUP_ID_BYTES];

	ash_catalog_flag_needed(c, NULL);
	for (const struct ash_backup_file *f = c->files; f < c->files + c->file_count; f++)
		json_object_set_new(bases, f->backing, json_true());
	for (const struct ash_backup_file *f = c->files; f < c->files + c->file_count; f++) {
		if (f->needed || json_object_get(bases, f->name) ||
		    strcmp(f->system, l->system) != 0)
			continue;
		snprintf(id, sizeof(id), "%.*s", (int)sizeof(id) - 1, f->name);
		ash_logbook_add(l, id);
	}
}

void ash_logbook_note_listing(struct ash_logbook *l, struct ash_catalog *c)
{
	for (size_t i = 0; l->ids && i < c->count; i++)
		if (!strcmp(c->backups[i].manifest.system, l->system))
			ash_logbook_add(l, c->backups[i].id);
	if (l->is_new)
		add_unclaimed_chains(l, c);
	l->is_new = false;
}

static json_t *keys_of(json_t *set)
{
	json_t *keys = json_array();

	for (void *at = json_object_iter(set); at; at = json_object_iter_next(set, at))
		json_array_append_new(keys, json_string(json_object_iter_key(at)));
	return keys;
}

json_t *ash_logbook_missing(const struct ash_repository *r)
{
	json_auto_t *missing = json_copy(r->logbook.ids);

	for (size_t i = 0; i < r->catalog.count; i++)
		json_object_del(missing, r->catalog.backups[i].id);
	return keys_of(missing);
}

bool ash_logbook_is_satisfied(const struct ash_repository *r)
{
	json_auto_t *missing = ash_logbook_missing(r);

	return !json_array_size(missing);
}

static char **copy_texts(const json_t *texts, size_t most, size_t *ret_count)
{
	char **copies = ash_xcalloc(json_array_size(texts) + 1, sizeof(*copies));
	size_t i;

	for (i = 0; i < json_array_size(texts) && i < most; i++)
		copies[i] = ash_xstrdup(json_string_value(json_array_get(texts, i)));
	*ret_count = i;
	return copies;
}

void ash_logbook_summarize(const struct ash_repository *r, const Pb__BackupTarget *target,
			   Pb__BackupSummary *s)
{
	json_auto_t *missing = ash_logbook_missing(r), *gained = json_copy(r->logbook.ids);
	json_auto_t *additions = NULL;

	if (!r->logbook.ids)
		return;
	for (size_t i = 0; i < target->n_logbook; i++)
		json_object_del(gained, target->logbook[i]);
	additions = keys_of(gained);
	s->has_logbook = true;
	s->additions = copy_texts(additions, SIZE_MAX, &s->n_additions);
	s->missing = copy_texts(missing, ASH_BACKUP_DAMAGED_MAX, &s->n_missing);
	s->missing_count = json_array_size(missing);
}
