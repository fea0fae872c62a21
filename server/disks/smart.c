// SPDX-License-Identifier: MIT
/* Health and wear, from the JSON output of smartctl. */
#include <errno.h>
#include <jansson.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/io/host/file.h"
#include "server/disks/disks_int.h"
#include "server/link/run.h"

#define OUTPUT_MAX_BYTES (1U << 20)
#define WEAR_MAX_PCT 255

static Pb__DiskSmart *smart_new(void)
{
	Pb__DiskSmart *s = ash_xcalloc(1, sizeof(*s));

	pb__disk_smart__init(s);
	return s;
}

static Pb__DiskSmart *unknown(const char *why)
{
	Pb__DiskSmart *s = smart_new();

	s->detail = server_text(why);
	return s;
}

static const json_t *member(const json_t *root, const char *object, const char *key)
{
	return json_object_get(json_object_get(root, object), key);
}

/* -1 unless it is a count. */
static json_int_t count_of(const json_t *value)
{
	return json_is_integer(value) && json_integer_value(value) >= 0 ? json_integer_value(value)
									: -1;
}

static const char *text_of(const json_t *object, const char *key)
{
	const char *text = json_string_value(json_object_get(object, key));

	return text ? text : "";
}

/* Vendors reuse both IDs and names, so only the pair has a meaning. */
static const json_t *attribute(const json_t *root, json_int_t id, const char *name)
{
	const json_t *table = member(root, "ata_smart_attributes", "table");

	for (size_t i = 0; i < json_array_size(table); i++) {
		const json_t *row = json_array_get(table, i);

		if (count_of(json_object_get(row, "id")) == id &&
		    !strcmp(text_of(row, "name"), name))
			return row;
	}
	return NULL;
}

/* The raw value may pack several counters. Its text begins with the one that the name denotes. */
static json_int_t raw_count(const json_t *row)
{
	const char *text = text_of(json_object_get(row, "raw"), "string");
	size_t digits = strspn(text, "0123456789");

	return digits && digits < 10 && (!text[digits] || text[digits] == ' ')
		       ? strtol(text, NULL, 10)
		       : -1;
}

static bool is_named(const json_t *row, const char *const *names)
{
	while (*names && strcmp(*names, text_of(row, "name")) != 0)
		names++;
	return *names;
}

/* The percentage of its life that an attribute's normalized value says is left, or -1. */
static json_int_t normalized_left(const json_t *root, const json_t *row)
{
	json_int_t left = count_of(json_object_get(row, "value"));

	/* Depending on the firmware, either value may count up or stand still. */
	if (strstr(text_of(root, "model_family"), "Phison") && left != raw_count(row))
		return -1;
	/* With such a threshold, the scale starts above 100. */
	return left <= 100 && count_of(json_object_get(row, "thresh")) < 100 ? left : -1;
}

/* smartctl gives these names only to the attributes of models that it knows, whatever their IDs. */
static json_int_t life_left(const json_t *root, const json_t *row)
{
	static const char *const falling[] = {"DriveLife_Remaining%",
					      "Drive_Life_Remaining%",
					      "Life_Remaining_Percent",
					      "Lifetime_Left",
					      "Lifetime_Remaining%",
					      "PCT_Life_Remaining",
					      "Perc_Rated_Life_Remain",
					      "Perc_Rated_Life_Used",
					      "Percent_Life_Remaining",
					      "Percent_Lifetime_Remain",
					      "Percent_Lifetime_Used",
					      "Remaining_Life",
					      "SSD_LifeLeft(0.01%)",
					      "SSD_Life_Left",
					      "SSD_Life_Left_Perc",
					      "SSD_Remaining_Life_Perc",
					      NULL};
	/* Their direction is not documented, so the raw value must confirm it. */
	static const char *const used[] = {"DriveLife_Used%", "Drive_Life_Used%",
					   "Percent_Life_Used", NULL};
	json_int_t left = normalized_left(root, row), raw = raw_count(row);

	/* Its raw value is the percentage too. Some firmware keeps the normalized one at 100. */
	if (!strcmp(text_of(row, "name"), "Remaining_Lifetime_Perc"))
		return (left < 0 || left == 100) && raw >= 0 && raw <= 100 ? raw : left;
	return is_named(row, falling) || (is_named(row, used) && raw >= 0 && left + raw == 100)
		       ? left
		       : -1;
}

/*
 * The names of 177 and 233 are smartctl's defaults, and many SSDs keep those at 100, so they count
 * only if nothing else does. For a disk that smartctl does not know, all names are guesses.
 */
static json_int_t attribute_wear(const json_t *root)
{
	const json_t *row, *table = member(root, "ata_smart_attributes", "table");
	const json_t *generic[] = {attribute(root, 177, "Wear_Leveling_Count"),
				   attribute(root, 173, "Wear_Leveling_Count"),
				   attribute(root, 233, "Media_Wearout_Indicator")};
	json_int_t left = -1;

	if (json_is_false(json_object_get(root, "in_smartctl_database")))
		return -1;
	for (size_t i = 0; (row = json_array_get(table, i)); i++) {
		json_int_t its = life_left(root, row);

		if (its >= 0 && (left < 0 || its < left))
			left = its;
	}
	for (size_t i = 0; i < sizeof(generic) / sizeof(generic[0]) && left < 0; i++)
		left = normalized_left(root, generic[i]);
	return left < 0 ? -1 : 100 - left;
}

/* The standard figure of ATA, in the device statistics. It has no value unless it is valid. */
static json_int_t statistics_wear(const json_t *root)
{
	const json_t *pages = member(root, "ata_device_statistics", "pages");

	for (size_t i = 0; i < json_array_size(pages); i++) {
		const json_t *table = json_object_get(json_array_get(pages, i), "table");

		for (size_t k = 0; k < json_array_size(table); k++)
			if (!strcmp(text_of(json_array_get(table, k), "name"),
				    "Percentage Used Endurance Indicator"))
				return count_of(json_object_get(json_array_get(table, k), "value"));
	}
	return -1;
}

static json_int_t pending_sectors(const json_t *root)
{
	/* A healthy MX500 alternates between 0 and 1. smartctl 7.3 knows that only up to 2 TB. */
	if (strstr(text_of(root, "model_name"), "MX500SSD"))
		return -1;
	return raw_count(attribute(root, 197, "Current_Pending_Sector")
				 ?: attribute(root, 197, "Pending_Sector_Count"));
}

static void read_sectors(const json_t *root, Pb__DiskSmart *s)
{
	json_int_t reallocated = raw_count(attribute(root, 5, "Reallocated_Sector_Ct"));
	json_int_t pending = pending_sectors(root);

	if (reallocated < 0)
		reallocated = count_of(json_object_get(root, "scsi_grown_defect_list"));
	s->sectors_known = reallocated >= 0 || pending >= 0;
	s->reallocated_sectors = (uint64_t)MAX(reallocated, 0);
	s->pending_sectors = (uint64_t)MAX(pending, 0);
}

static json_int_t wear_pct(const json_t *root)
{
	json_int_t used =
		count_of(member(root, "nvme_smart_health_information_log", "percentage_used"));

	if (used < 0)
		used = statistics_wear(root);
	if (used < 0)
		used = count_of(json_object_get(root, "scsi_percentage_used_endurance_indicator"));
	if (used < 0 && count_of(json_object_get(root, "rotation_rate")) <= 0)
		used = attribute_wear(root);
	return MIN(used, WEAR_MAX_PCT);
}

static const char *failure(const json_t *root)
{
	static const char *const warnings[] = {"spare blocks are running out",
					       "the temperature is out of range",
					       "reliability is degraded", "the medium is read-only",
					       "its power backup has failed"};
	json_int_t bits =
		count_of(member(root, "nvme_smart_health_information_log", "critical_warning"));
	const char *scsi = text_of(member(root, "smart_status", "scsi"), "ie_string");
	const json_t *row;
	size_t i;

	for (i = 0; bits > 0 && i < sizeof(warnings) / sizeof(warnings[0]); i++)
		if (bits >> i & 1)
			return warnings[i];
	json_array_foreach(member(root, "ata_smart_attributes", "table"), i, row)
	{
		if (!strcmp(text_of(row, "when_failed"), "now") && *text_of(row, "name"))
			return text_of(row, "name");
	}
	return *scsi ? scsi : "the disk predicts its failure";
}

Pb__DiskSmart *disks_smart_parse(const char *json, size_t bytes)
{
	json_auto_t *root = json_loadb(json, bytes, 0, NULL);
	const json_t *passed = member(root, "smart_status", "passed");
	json_int_t celsius = count_of(member(root, "temperature", "current"));
	json_int_t hours = count_of(member(root, "power_on_time", "hours")), wear = wear_pct(root);
	const char *said =
		text_of(json_array_get(member(root, "smartctl", "messages"), 0), "string");
	Pb__DiskSmart *s;

	if (!json_is_object(root))
		return unknown("smartctl gave no JSON; version 7 or later is needed");
	s = smart_new();
	if (json_is_true(passed)) {
		s->health = PB__SMART_HEALTH__SMART_PASSED;
	} else if (json_is_false(passed)) {
		s->health = PB__SMART_HEALTH__SMART_FAILING;
		s->detail = server_text(failure(root));
	} else if (strstr(said, "megaraid,N") || strstr(said, "cciss,N")) {
		s->detail = server_text(
			"a RAID controller hides its disks; see `smartctl --scan-open`");
	} else {
		s->detail = server_text(*said ? said : "the disk reports no health");
	}
	read_sectors(root, s);
	s->wear_known = wear >= 0;
	s->wear_pct = (uint32_t)MAX(wear, 0);
	s->temperature_c = celsius > 0 && celsius < 200 ? (uint32_t)celsius : 0;
	s->power_on_hours = (uint64_t)MAX(hours, 0);
	return s;
}

static Pb__DiskSmart *recorded(const struct found_disk *d)
{
	ash_auto_free uint8_t *data = NULL;
	char path[PATH_MAX];
	size_t bytes;

	snprintf(path, sizeof(path), "%s/smart/%s.json", d->tree, d->name);
	if (ash_file_read(path, OUTPUT_MAX_BYTES, &data, &bytes))
		return unknown("the disk reports no health");
	return disks_smart_parse((const char *)data, bytes);
}

void disk_read_smart(struct found_disk *d)
{
	const char *argv[] = {"smartctl",  "--json",   "--nocheck=standby",
			      "--info",	   "--health", "--attributes",
			      "--log=ssd", d->node,    NULL};
	ash_auto_free char *output = NULL;
	int status;

	if (*d->tree) {
		d->smart = recorded(d);
		return;
	}
	/* Its exit status is a mask of findings, which the output has too. */
	status = server_run(argv, d->timeout_ms * 9 / 10, &output);
	if (status >= 0)
		d->smart = disks_smart_parse(output, strlen(output));
	else if (status == -ENOENT)
		d->smart = unknown("smartctl is not installed");
	else
		d->smart = unknown(status == -ETIMEDOUT ? "smartctl timed out" : "smartctl failed");
}
