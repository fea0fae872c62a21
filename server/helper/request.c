// SPDX-License-Identifier: MIT
#include "server/helper/request.h"

#include "common/base/size.h"
#include "server/link/manifest.h"
#include "server/link/settings.h"

#define WORDS_MAX 5

static bool parse_inspect(char **word, size_t count, struct helper_request *r)
{
	static const char *const parts[] = {"services", "health", "disks"};

	for (r->part = HELPER_SERVICES; count == 2 && r->part <= HELPER_DISKS; r->part++)
		if (!strcmp(word[1], parts[r->part]))
			return true;
	return false;
}

static bool parse_bundle(char **word, size_t count, struct helper_request *r)
{
	return count == 1;
}

static bool parse_optional(const char *guid, const char *listen, struct helper_request *r)
{
	uint8_t binary[16];

	if (strcmp(listen, "-") != 0 && !server_host_text(listen, r->listen))
		return false;
	if (ash_agent_token_kind(r->role) != ASH_ID_SDC)
		return !strcmp(guid, "-");
	return !ash_uuid_parse(guid, binary) && ash_uuid_format(binary, r->guid);
}

static bool parse_enable(char **word, size_t count, struct helper_request *r)
{
	if (count < 2)
		return false;
	r->tie_breaker = !strcmp(word[1], "tie-breaker");
	r->role = r->tie_breaker ? ASH_AGENT_ROLE(MDM) : ash_agent_role_parse(word[1]);
	if (count == 2) /* the first MDM of a cluster */
		return r->role == ASH_AGENT_ROLE(MDM) && !r->tie_breaker;
	if (ash_agent_role_is_optional(r->role) ? count != 5 || !parse_optional(word[3], word[4], r)
						: count != 3)
		return false;
	return !ash_token_parse(word[2], &r->token) &&
	       r->token.kind == ash_agent_token_kind(r->role) &&
	       server_is_address_list(r->token.mdms);
}

static bool parse_restart(char **word, size_t count, struct helper_request *r)
{
	if (count != 3 || strlen(word[2]) != HELPER_INSTANCE_DIGITS ||
	    strspn(word[2], "0123456789abcdef") != HELPER_INSTANCE_DIGITS)
		return false;
	memcpy(r->instance, word[2], sizeof(r->instance));
	r->role = ash_agent_role_parse(word[1]);
	return r->role != ASH_AGENT_ROLE(NONE) && r->role != ASH_AGENT_ROLE(SDC);
}

static bool parse_locate(char **word, size_t count, struct helper_request *r)
{
	return count == 2 && !ash_hex_parse(word[1], (uint8_t *)r->path, strlen(word[1]) / 2) &&
	       *r->path == '/';
}

static bool parse_wipe(char **word, size_t count, struct helper_request *r)
{
	return count == 2 && !ash_u64_parse(word[1], 0, UINT64_MAX, &r->disk_tag);
}

static bool parse_install(char **word, size_t count, struct helper_request *r)
{
	uint64_t bytes;

	if (count != 2 || ash_u64_parse(word[1], 1, MANIFEST_MAX_BYTES, &bytes))
		return false;
	r->manifest_bytes = bytes;
	return true;
}

struct ash_error helper_request_parse(const char *line, size_t bytes,
				      struct helper_request *ret_request)
{
	static const struct {
		const char *name;
		bool (*parse)(char **word, size_t count, struct helper_request *r);
	} verbs[] = {
		[HELPER_INSPECT] = {"inspect", parse_inspect},
		[HELPER_BUNDLE] = {"bundle", parse_bundle},
		[HELPER_ENABLE] = {"enable", parse_enable},
		[HELPER_RESTART] = {"restart", parse_restart},
		[HELPER_LOCATE] = {"locate", parse_locate},
		[HELPER_WIPE] = {"wipe", parse_wipe},
		[HELPER_INSTALL] = {"install", parse_install},
	};
	char copy[HELPER_LINE_MAX_BYTES + 1] = "", *word[WORDS_MAX], *rest = copy;
	struct helper_request r = {0};
	bool valid = bytes <= HELPER_LINE_MAX_BYTES;
	size_t count = 0;

	for (size_t i = 0; valid && i < bytes; i++) {
		valid = line[i] >= ' ' && line[i] <= '~';
		copy[i] = line[i];
	}
	while (rest && count < WORDS_MAX)
		word[count++] = strsep(&rest, " ");
	for (r.verb = HELPER_INSPECT; valid && !rest && r.verb <= HELPER_INSTALL; r.verb++) {
		if (!strcmp(word[0], verbs[r.verb].name) && verbs[r.verb].parse(word, count, &r)) {
			*ret_request = r;
			return ash_error_ok();
		}
	}
	return ash_error_make(ASH_E_INVALID, "ashlar-helper does not know this request");
}
