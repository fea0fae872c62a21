// SPDX-License-Identifier: MIT
/* --at and --zone of snapshot policies. */
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "cli/snapshot/snapshot.h"
#include "common/base/gate.h"
#include "common/map/schedule.h"

/* "02:00" or "sun 02:00" */
static bool read_at(const char *text, Pb__Schedule *s)
{
	struct tm tm = {0};
	const char *rest = strptime(text, "%a", &tm);

	s->weekday = !rest ? 0 : tm.tm_wday ? (uint32_t)tm.tm_wday : 7;
	rest = strptime(rest ? rest + strspn(rest, " ,") : text, "%H:%M", &tm);
	s->at_s = (uint32_t)(tm.tm_hour * 3600 + tm.tm_min * 60);
	return rest && !*rest;
}

static struct ash_error fit_to_cluster(const struct cli_args *a, char *rule)
{
	struct ash_error err = ash_error_ok();
	Pb__Reply *reply = ash_zone_lists_changes(rule) ? cli_query_layout(a, "map", &err) : NULL;
	const Pb__System *system = reply ? reply->query->map->system : NULL;

	if (system && !(system->features & ASH_GATE_ZONE_CHANGES)) {
		ash_zone_rule_trim(rule, true);
		fputs("ashlar: warning: this zone's changes of time are ignored; repeat --zone "
		      "after `ashlar system upgrade`\n",
		      stderr);
	}
	pb__reply__free_unpacked(reply, NULL);
	return err;
}

struct ash_error cli_schedule_read(const struct cli_args *a, const Pb__Schedule *current,
				   struct cli_schedule *ret_schedule)
{
	Pb__Schedule *s = &ret_schedule->pb;
	char *at = cli_text(a, "at"), *zone = cli_text(a, "zone");

	pb__schedule__init(s);
	if (!strcasecmp(at, "none") && !*zone)
		return ash_error_ok();
	s->zone = (char *)"UTC";
	s->zone_rule = (char *)"UTC0";
	if (current)
		*s = *current;
	if (!*at && !current)
		return ash_error_make(ASH_E_USAGE, "--zone needs --at, such as --at 02:00");
	if (*at && !read_at(at, s))
		return ash_error_make(
			ASH_E_USAGE,
			"--at %.100s is not a time of day; examples: 02:00, \"sun 23:30\"", at);
	if (!*zone)
		return ash_error_ok();
	s->zone = zone;
	s->zone_rule = ret_schedule->rule;
	if (ash_zone_rule_read(zone, ret_schedule->rule) &&
	    ash_zone_rule_trim(ret_schedule->rule, false))
		return fit_to_cluster(a, ret_schedule->rule);
	return ash_error_make(ASH_E_USAGE,
			      "--zone %.100s is not a time zone in " ASH_ZONE_DIRECTORY
			      " (package tzdata); examples: UTC, Europe/Berlin, America/New_York",
			      zone);
}
