// SPDX-License-Identifier: MIT
/* Defaults for --pool and --protection-domain in a system that has only one. */
#include <string.h>

#include "cli/core/cli.h"

/* Returns how many objects @option could name, and the name of the last. */
static size_t candidates(const struct cli_args *a, const Pb__Map *map, const char *option,
			 const char **ret_name)
{
	const char *domain = cli_text(a, "protection-domain");
	size_t count = 0;

	if (strcmp(option, "pool") != 0) {
		for (; count < map->n_domains; count++)
			*ret_name = map->domains[count]->name;
		return count;
	}
	for (size_t i = 0; i < map->n_pools; i++)
		if (!*domain || !strcmp(domain, cli_domain_name(map, map->pools[i]->domain))) {
			*ret_name = map->pools[i]->name;
			count++;
		}
	return count;
}

struct ash_error cli_imply(struct cli_args *a)
{
	const struct cli_opt *o = a->verb->opts;
	struct ash_error err = ash_error_ok();
	const char *name = "";
	Pb__Reply *reply;
	size_t count;

	while (o && o->name && !o->implied)
		o++;
	if (!o || !o->name || cli_given(a, o->name))
		return err;
	reply = cli_query_layout(a, "map", &err);
	if (!reply)
		return err;
	count = candidates(a, reply->query->map, o->name, &name);
	if (count == 1) {
		snprintf(a->implied, sizeof(a->implied), "%s", name);
		a->value[o - a->verb->opts].text = a->implied;
	} else {
		err = ash_error_make(
			ASH_E_USAGE,
			"%s %s: --%s is missing and there are %zu to choose from; see `ashlar %s %s`",
			a->verb->noun, a->verb->verb, o->name, count, o->name,
			count ? "list" : "create --help");
	}
	pb__reply__free_unpacked(reply, NULL);
	return err;
}
