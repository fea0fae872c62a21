// SPDX-License-Identifier: MIT
#include "common/map/window.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

#include "common/map/schedule.h"

#define DAY_MINUTES (24U * 60)
#define EPOCH_WEEKDAY 3 /* a Thursday */

static bool take(const char **at, char c)
{
	*at += strspn(*at, " ");
	if (**at != c)
		return false;
	*at += 1 + strspn(*at + 1, " ");
	return true;
}

static bool take_day(const char **at, unsigned *ret_day)
{
	static const char *const days[] = {"mon", "tue", "wed", "thu", "fri", "sat", "sun"};

	for (unsigned day = 0; day < 7; day++) {
		if (!strncasecmp(*at, days[day], 3)) {
			*at += 3 + strspn(*at + 3, " ");
			*ret_day = day;
			return true;
		}
	}
	return false;
}

static bool take_time(const char **at, unsigned *ret_minute)
{
	const char *c = *at;
	size_t digits = strspn(c, "0123456789");
	unsigned hour = 0;

	if (!digits || digits > 2 || c[digits] != ':' || strspn(c + digits + 1, "0123456789") != 2)
		return false;
	for (; *c != ':'; c++)
		hour = hour * 10 + (unsigned)(*c - '0');
	*ret_minute = hour * 60 + (unsigned)((c[1] - '0') * 10 + c[2] - '0');
	*at = c + 3;
	return c[1] < '6' && *ret_minute <= DAY_MINUTES;
}

static bool take_period(const char **at, bool open[ASH_WEEK_MINUTES])
{
	unsigned first = 0, last = 6, from = 0, to = DAY_MINUTES;
	bool has_days = take_day(at, &first);

	if (has_days)
		last = first;
	if (has_days && take(at, '-') && !take_day(at, &last))
		return false;
	if ((!has_days || isdigit((unsigned char)**at)) &&
	    !(take_time(at, &from) && take(at, '-') && take_time(at, &to)))
		return false;
	if (from == to || from == DAY_MINUTES)
		return false;
	if (to < from)
		to += DAY_MINUTES;
	if (last < first)
		last += 7;
	for (unsigned day = first; day <= last; day++)
		for (unsigned minute = from; minute < to; minute++)
			open[(day * DAY_MINUTES + minute) % ASH_WEEK_MINUTES] = true;
	return true;
}

static bool parse(const char *window, bool open[ASH_WEEK_MINUTES])
{
	const char *at = window + strspn(window, " ");

	if (strlen(window) > ASH_WINDOW_MAX_BYTES)
		return false;
	do {
		if (!take_period(&at, open))
			return false;
	} while (take(&at, ','));
	return !*at;
}

unsigned ash_window_minutes(const char *window)
{
	bool open[ASH_WEEK_MINUTES] = {false};
	unsigned count = 0;

	if (!parse(window, open))
		return *window ? 0 : ASH_WEEK_MINUTES;
	for (unsigned minute = 0; minute < ASH_WEEK_MINUTES; minute++)
		count += open[minute];
	return count;
}

bool ash_window_is_open(const char *window, const char *zone_rule, uint64_t unix_s)
{
	bool open[ASH_WEEK_MINUTES] = {false};
	int32_t offset_s = 0;
	uint64_t local_s;

	if (*zone_rule)
		ash_zone_offset(zone_rule, (int64_t)unix_s, &offset_s);
	local_s = unix_s + (uint64_t)(EPOCH_WEEKDAY * 86400L + offset_s);
	return !parse(window, open) || open[local_s / 60 % ASH_WEEK_MINUTES];
}
