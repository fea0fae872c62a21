// SPDX-License-Identifier: MIT
#include "gateway/shared/values.h"

#include <string.h>

#include "common/base/gate.h"
#include "common/base/units.h"
#include "common/base/uuid.h"
#include "common/io/host/endpoint.h"
#include "common/io/host/zone.h"
#include "common/map/schedule.h"

#define MIB (1ull << 20)
#define EXACT_MAX ((1ull << 53) - 1) /* of a JavaScript number */

static const struct quantity {
	const char *kind;
	enum ash_unit unit;
	bool protects; /* a period for which data is kept */
} quantities[] = {
	{"count", ASH_UNIT_COUNT, false}, {"size", ASH_UNIT_BYTES, false},
	{"rate", ASH_UNIT_RATE, false},	  {"percent", ASH_UNIT_PERCENT, false},
	{"ms", ASH_UNIT_MS, false},	  {"seconds", ASH_UNIT_SECONDS, false},
	{"days", ASH_UNIT_DAYS, false},	  {"protection", ASH_UNIT_SECONDS, true},
};

static json_t *refuse(const char *text, const char *why)
{
	char message[ASH_ERROR_TEXT];

	snprintf(message, sizeof(message), "\"%.100s\" %s", text, why);
	return json_pack("{s:o}", "error", gw_json_text(message));
}

static json_t *accept_value(json_t *value, const char *preview)
{
	return json_pack("{s:o, s:o}", "value", value, "preview", gw_json_text(preview));
}

static json_t *parse_quantity(const struct quantity *type, const char *text, bool fine)
{
	char shown[ASH_QUANTITY_TEXT], preview[2 * ASH_QUANTITY_TEXT];
	struct ash_quantity q;

	if (ash_quantity_parse(text, type->unit, &q))
		return refuse(text, q.why);
	/* As --max-p99: a bare number is in milliseconds, and the result in microseconds. */
	if (fine && q.unitless) {
		snprintf(preview, sizeof(preview), "%.80sms", text);
		text = preview;
	}
	if (fine && ash_quantity_parse(text, ASH_UNIT_US, &q))
		return refuse(text, q.why);
	if (type->protects && q.capital_m)
		return refuse(text, "is ambiguous; write \"min\" for minutes or \"mo\" for months");
	if (type->protects && q.unitless && q.value)
		return refuse(text, "needs a unit, such as s, min, h, d or mo");
	if (type->unit == ASH_UNIT_BYTES && q.value > MIB && q.value % MIB) {
		q.value = (q.value + MIB - 1) / MIB * MIB;
		q.rounded = true;
	}
	if (q.value > EXACT_MAX)
		return refuse(text, "is too large");
	if (type->unit == ASH_UNIT_SECONDS || type->unit == ASH_UNIT_DAYS)
		ash_duration_format(type->unit == ASH_UNIT_DAYS ? q.value * 86400 : q.value, shown);
	else
		ash_quantity_format(q.value, fine ? ASH_UNIT_US : type->unit, shown);
	snprintf(preview, sizeof(preview), "%s%s", shown,
		 q.unitless				    ? " (no unit was given)"
		 : q.rounded && type->unit != ASH_UNIT_RATE ? " (rounded up)"
							    : "");
	return accept_value(json_integer((json_int_t)q.value), preview);
}

/* An SDS announces its address in numbers, so the MDM must get it in the same form. */
static json_t *parse_address(const char *text, uint16_t port)
{
	struct ash_endpoint ep;
	struct ash_error err;
	char address[64];

	/* The gateway's name server must not be asked at every keystroke. */
	if (ash_endpoint_parse_numeric(text, port, &ep, &err) || !ep.port)
		return refuse(text, "is not an IP address with an optional port");
	ash_endpoint_text(&ep, address, sizeof(address));
	return accept_value(json_string(address), address);
}

static json_t *parse_guid(const char *text)
{
	char shown[ASH_UUID_TEXT];
	uint8_t guid[16];

	if (ash_uuid_parse(text, guid) || ash_uuid_is_zero(guid))
		return refuse(text, "is not a GUID; example: 6ba7b810-9dad-41d1-80b4-00c04fd430c8");
	return accept_value(json_string(ash_uuid_format(guid, shown)), "");
}

static json_t *parse_zone(struct gw_request *r, const char *text)
{
	char rule[ASH_ZONE_RULE_BYTES];

	if (!ash_zone_rule_read(text, rule) || !ash_zone_rule_trim(rule, false))
		return refuse(text, "is not a time zone that the gateway knows (package tzdata); "
				    "examples: UTC, Europe/Berlin");
	if (ash_zone_lists_changes(rule)) {
		const Pb__System *system;

		if (!r->view && !gw_load_cluster(r))
			return NULL;
		system = gw_view_system(r->view)->pb;
		ash_zone_rule_trim(rule, !(system->features & ASH_GATE_ZONE_CHANGES));
	}
	return accept_value(json_pack("{s:s, s:o}", "zone", text, "zone_rule", gw_json_text(rule)),
			    "");
}

json_t *gw_parse_value(struct gw_request *r, const char *kind, const char *text, uint16_t port)
{
	static const struct quantity latency = {"latency", ASH_UNIT_MS, false};

	for (size_t i = 0; i < sizeof(quantities) / sizeof(quantities[0]); i++)
		if (!strcmp(kind, quantities[i].kind))
			return parse_quantity(&quantities[i], text, false);
	if (!strcmp(kind, latency.kind))
		return parse_quantity(&latency, text, true);
	if (!strcmp(kind, "address"))
		return parse_address(text, port);
	if (!strcmp(kind, "guid"))
		return parse_guid(text);
	if (!strcmp(kind, "zone"))
		return parse_zone(r, text);
	gw_fail(r, 400, GW_E_SYNTAX, "Unknown kind of value");
	return NULL;
}
