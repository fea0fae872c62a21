// SPDX-License-Identifier: MIT
/* Volume labels: key-value pairs that the MDM stores for management software. */
#include <string.h>

#include "common/base/clean.h"
#include "common/base/real_name.h"
#include "mdm/core/apply/attachments.h"
#include "mdm/core/state/gate.h"

#define KEY_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-/"
#define ENCODING_BYTES 12 /* tags and lengths of one label */

static bool contains(Pb__VolumeLabel *const *labels, size_t count, const char *key)
{
	for (size_t i = 0; i < count; i++)
		if (!strcmp(labels[i]->key, key))
			return true;
	return false;
}

static struct ash_error check_key(const char *key)
{
	size_t length = strlen(key);

	if (length && length <= MDM_LABEL_KEY_MAX && strspn(key, KEY_CHARACTERS) == length)
		return ash_error_ok();
	return ash_error_invalid(
		"labels", "a label key must have 1 to %d letters, digits, '.', '_', '-' or '/'",
		MDM_LABEL_KEY_MAX);
}

static struct ash_error check_value(const struct mdm_state *st, const Pb__VolumeLabel *label)
{
	size_t length = 0;

	if (strlen(label->value) > MDM_LABEL_VALUE_MAX || !ash_text_is_printable(label->value))
		return ash_error_invalid(
			"labels",
			"label \"%s\": a value may have up to %d bytes of printable UTF-8",
			label->key, MDM_LABEL_VALUE_MAX);
	while (label->value[length] >= ' ' && label->value[length] <= '~')
		length++;
	return label->value[length]
		       ? ash_error_in("labels", mdm_gate_require(st, ASH_GATE_NAMES,
								 "a label value that is not ASCII"))
		       : ash_error_ok();
}

static struct ash_error check_count(size_t count)
{
	if (count <= MDM_LABELS_MAX)
		return ash_error_ok();
	return ash_error_invalid("labels", "a volume may have %d labels, not %zu", MDM_LABELS_MAX,
				 count);
}

struct ash_error mdm_labels_check(const struct mdm_state *st, Pb__VolumeLabel *const *labels,
				  size_t count)
{
	struct ash_error err = check_count(count);

	for (size_t i = 0; i < count && !ash_failed(&err); i++) {
		err = check_key(labels[i]->key);
		if (!ash_failed(&err))
			err = check_value(st, labels[i]);
		if (!ash_failed(&err) && contains(labels, i, labels[i]->key))
			err = ash_error_invalid("labels", "label \"%s\" is given twice",
						labels[i]->key);
	}
	return err;
}

size_t mdm_labels_bytes(Pb__VolumeLabel *const *labels, size_t count)
{
	size_t bytes = 0;

	for (size_t i = 0; i < count; i++)
		bytes += strlen(labels[i]->key) + strlen(labels[i]->value) + ENCODING_BYTES;
	return bytes;
}

static bool set_label(Pb__Volume *vol, const Pb__VolumeLabel *label)
{
	size_t at = 0;

	while (at < vol->n_labels && strcmp(vol->labels[at]->key, label->key) < 0)
		at++;
	if (at < vol->n_labels && !strcmp(vol->labels[at]->key, label->key)) {
		if (!strcmp(vol->labels[at]->value, label->value))
			return false;
		mdm_set_string(&vol->labels[at]->value, label->value);
		return true;
	}
	vol->labels = ash_xrealloc(vol->labels, (vol->n_labels + 1) * sizeof(*vol->labels));
	memmove(vol->labels + at + 1, vol->labels + at,
		(vol->n_labels - at) * sizeof(*vol->labels));
	vol->labels[at] = ash_pb_clone(label);
	vol->n_labels++;
	return true;
}

bool mdm_labels_set(Pb__Volume *vol, Pb__VolumeLabel *const *labels, size_t count)
{
	bool changed = false;

	for (size_t i = 0; i < count; i++)
		changed |= set_label(vol, labels[i]);
	return changed;
}

static bool removes(const Pb__CmdVolumeLabel *c, const char *key)
{
	for (size_t i = 0; i < c->n_remove; i++)
		if (!strcmp(c->remove[i], key))
			return true;
	return false;
}

static struct ash_error label_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdVolumeLabel *c = body;
	const Pb__Volume *vol = mdm_volume(st, c->volume);
	struct ash_error err = mdm_labels_check(st, c->set, c->n_set);
	size_t count = c->n_set;

	if (!vol)
		return mdm_no_such(PB__KIND__KIND_VOLUME, c->volume);
	for (size_t i = 0; i < c->n_remove && !ash_failed(&err); i++) {
		err = check_key(c->remove[i]);
		if (!ash_failed(&err) && contains(c->set, c->n_set, c->remove[i]))
			err = ash_error_invalid("labels", "label \"%s\" is both set and removed",
						c->remove[i]);
	}
	if (ash_failed(&err))
		return err;
	for (size_t i = 0; i < vol->n_labels; i++)
		count += !removes(c, vol->labels[i]->key) &&
			 !contains(c->set, c->n_set, vol->labels[i]->key);
	return check_count(count);
}

static void label_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdVolumeLabel *c = body;
	Pb__Volume *vol = mdm_volume(st, c->volume);
	size_t before = vol->n_labels, kept = 0;

	res->id = vol->id;
	for (size_t i = 0; i < before; i++) {
		if (removes(c, vol->labels[i]->key))
			ash_pb_free(vol->labels[i]);
		else
			vol->labels[kept++] = vol->labels[i];
	}
	vol->n_labels = kept;
	if (mdm_labels_set(vol, c->set, c->n_set) || kept != before)
		mdm_touch(st, PB__KIND__KIND_VOLUME, vol);
}

const struct mdm_verb mdm_verb_volume_label = {label_check, label_apply};
