/* SPDX-License-Identifier: MIT */
/* Media types, required encryption and caches in the verbs of pools and devices. */
#ifndef ASHLAR_CLI_OBJECTS_MEDIA_H
#define ASHLAR_CLI_OBJECTS_MEDIA_H

#include "cli/core/cli.h"

/* The choices are in the order of Pb__Media. */
#define CLI_MEDIA_OPT(text)                                                                        \
	.name = "media", .type = CLI_CHOICE, .choices = "auto|ssd|hdd", .help = text

/* clang-format off */
#define CLI_POOL_MEDIA_OPTS \
	{CLI_MEDIA_OPT("media type of its devices (default auto: as detected)")}, \
	{.name = "require-encryption", .type = CLI_CHOICE, .choices = CLI_SWITCH, \
	 .help = "refuse devices and caches that are not on LUKS"}, \
	{.name = "ram-cache", .type = CLI_CHOICE, .choices = CLI_SWITCH, \
	 .help = "whether its devices use their SDS's RAM cache (default on)"}
/* clang-format on */

/* Reads CLI_POOL_MEDIA_OPTS. Return: @storage, or NULL if none was given. */
Pb__PoolMedia *cli_pool_media_read(const struct cli_args *a, Pb__PoolMedia *storage);
void cli_pool_media_show(json_t *row, const Pb__Map *map, const Pb__Pool *pool);
/* @stats may be empty. */
void cli_device_media_show(json_t *row, const Pb__Map *map, const Pb__Device *dev,
			   const Pb__DeviceStats *stats);
int cli_device_set(const struct cli_args *a);

#endif
