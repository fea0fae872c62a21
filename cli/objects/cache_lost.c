// SPDX-License-Identifier: MIT
/* ashlar cache remove --lost: gives up a write-back cache and the devices that failed with it. */
#include <string.h>

#include "cli/objects/cache.h"
#include "common/base/clean.h"
#include "common/map/caches.h"
#include "common/map/media.h"

#define PLAIN_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._-:+@"

static const Pb__Sds *find_sds(const Pb__Map *map, const char *name)
{
	for (size_t i = 0; i < map->n_sdss; i++)
		if (!strcmp(map->sdss[i]->name, name))
			return map->sdss[i];
	return NULL;
}

static struct ash_error find_cache(const struct cli_args *a, const Pb__Map *map,
				   const Pb__Cache **ret_cache)
{
	const Pb__Sds *sds = find_sds(map, cli_text(a, "sds"));
	const Pb__Cache *found = NULL;

	for (size_t i = 0; sds && i < sds->n_caches; i++) {
		const Pb__Cache *cache = sds->caches[i];

		if (cache->id != cli_number(a, "id") &&
		    strcmp(cache->path, cli_text(a, "path")) != 0)
			continue;
		if (found)
			return ash_error_make(
				ASH_E_INVALID,
				"cache %llu and cache %llu were last seen at %s; name the cache with --id",
				(unsigned long long)found->id, (unsigned long long)cache->id,
				cache->path);
		found = cache;
	}
	if (!found)
		return ash_error_make(ASH_E_NOT_FOUND,
				      "SDS \"%s\" has no such cache; see `ashlar cache list`",
				      cli_text(a, "sds"));
	*ret_cache = found;
	return ash_error_ok();
}

static struct ash_error check_lost(const Pb__Map *map, const Pb__Cache *cache)
{
	struct ash_error err = ash_error_ok();

	for (size_t i = 0; i < map->n_devices && !ash_failed(&err); i++)
		if (ash_device_uses_cache(map->devices[i], cache->id))
			err = ash_cache_check_lost(map->devices[i], cache->path);
	return err;
}

static void put_shell_word(FILE *out, const char *word)
{
	if (!word[strspn(word, PLAIN_CHARACTERS)]) {
		fputs(word, out);
		return;
	}
	fputc('\'', out);
	for (; *word; word++)
		fprintf(out, *word == '\'' ? "'\\%c'" : "%c", *word);
	fputc('\'', out);
}

static json_t *add_command(const Pb__Map *map, const Pb__Device *dev)
{
	const Pb__Pool *pool = cli_find(map->pools, map->n_pools, dev->pool);
	ash_auto_free char *text = NULL;
	size_t length;
	FILE *out = open_memstream(&text, &length);

	if (!out)
		abort();
	fprintf(out, "ashlar device add --sds %s --name %s --pool %s", cli_sds_name(map, dev->sds),
		dev->name, cli_pool_name(map, dev->pool));
	if (pool && map->n_domains > 1)
		fprintf(out, " --protection-domain %s", cli_domain_name(map, pool->domain));
	if (dev->media)
		fprintf(out, " --media %s", ash_media_name(dev->media));
	fputs(" --path ", out);
	put_shell_word(out, dev->path);
	fclose(out);
	return cli_json_text(text);
}

static struct ash_error send_change(const struct cli_args *a, Pb__Command__CCase c_case, void *body)
{
	struct ash_error err;
	Pb__Reply *reply = cli_change(a, c_case, body, &err);

	if (!reply)
		return err;
	pb__reply__free_unpacked(reply, NULL);
	return ash_error_ok();
}

/* The MDM refuses a device that has the only current replica of a PG. */
static struct ash_error remove_devices(const struct cli_args *a, const Pb__Map *map,
				       const Pb__Cache *cache, json_t *commands)
{
	for (size_t i = 0; i < map->n_devices; i++) {
		const Pb__Device *dev = map->devices[i];
		Pb__CmdRemove c = PB__CMD_REMOVE__INIT;
		struct ash_error err;

		if (!ash_device_uses_cache(dev, cache->id) || !ash_device_lacks_cache(dev))
			continue;
		c.kind = PB__KIND__KIND_DEVICE;
		c.id = dev->id;
		c.force = true;
		err = send_change(a, PB__COMMAND__C_REMOVE, &c);
		if (ash_failed(&err))
			return err;
		json_array_append_new(commands, add_command(map, dev));
	}
	return ash_error_ok();
}

static struct ash_error remove_cache(const struct cli_args *a, uint64_t id)
{
	Pb__CmdCacheRemove c = PB__CMD_CACHE_REMOVE__INIT;
	struct cli_cache_outcome outcome;
	struct ash_error err;

	c.path = cli_text(a, "path");
	c.id = cli_number(a, "id");
	c.force = cli_given(a, "force");
	err = send_change(a, PB__COMMAND__C_CACHE_REMOVE, &c);
	return ash_failed(&err) ? err : cli_cache_wait(a, id, &outcome);
}

static void print_commands(FILE *out, const json_t *commands)
{
	if (json_array_size(commands))
		cli_line(out, "",
			 "The disks of the removed devices are sound. To add them again, empty:");
	for (size_t i = 0; i < json_array_size(commands); i++)
		cli_line(out, "  ", json_string_value(json_array_get(commands, i)));
}

static int remove_lost(const struct cli_args *a, const Pb__Map *map)
{
	json_auto_t *commands = json_array();
	const Pb__Cache *cache = NULL;
	struct ash_error err = find_cache(a, map, &cache);
	char text[400];

	if (!cache)
		return cli_fail(a, &err);
	err = check_lost(map, cache);
	if (!ash_failed(&err))
		err = remove_devices(a, map, cache, commands);
	if (!ash_failed(&err))
		err = remove_cache(a, cache->id);
	if (ash_failed(&err)) {
		print_commands(stderr, commands);
		return cli_fail(a, &err);
	}
	if (a->json)
		return cli_show_json(a,
				     json_pack("{s:o, s:s, s:O}", "id", cli_json_number(cache->id),
					       "note", "", "add_commands", commands));
	snprintf(text, sizeof(text), "cache %s of SDS \"%s\" removed", cache->path,
		 cli_text(a, "sds"));
	cli_line(a->out, "", text);
	print_commands(a->out, commands);
	return cli_written(a);
}

int cli_cache_remove_lost(const struct cli_args *a)
{
	struct ash_error err;
	Pb__Reply *reply = cli_query_layout(a, "map", &err);
	int code;

	if (!reply)
		return cli_fail(a, &err);
	code = remove_lost(a, reply->query->map);
	pb__reply__free_unpacked(reply, NULL);
	return code;
}
