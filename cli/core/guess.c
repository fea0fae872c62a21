// SPDX-License-Identifier: MIT
/* The command that was probably meant by one that does not exist. It is named, and never run. */
#include <string.h>

#include "cli/core/cli.h"

/* Guesses whose command has another verb. */
static const struct {
	const char *nouns, *verbs, *command;
} phrases[] = {
	{"server|host|node", "add|create|join", "token create --kind server"},
	{"client|hypervisor", "add|create|join", "token create --kind client"},
	{"client|hypervisor", "forget", "server forget"},
	{"server|host|node|sds", "maintenance|maintain|reboot|stop|shutdown|drain|cordon|hold",
	 "server enter-maintenance"},
	{"server|host|node|sds", "start|resume|uncordon|leave-maintenance|end-maintenance",
	 "server exit-maintenance"},
	{"server|host|node", "decommission|evacuate", "server remove"},
	{"server|host|node|system|cluster", "update", "upgrade start"},
	{"server|host|node", "upgrade", "upgrade start"},
	{"server|host|node", "status", "server list"},
	{"disk|drive|device|osd", "drain|out", "device remove"},
	{"disk|drive|device", "zap|erase|format", "disk wipe"},
	{"disk|drive|device", "health|smart|status", "disk list"},
	{"volume|vol|lun", "attach|mount", "volume map"},
	{"volume|vol|lun", "detach|unmount|umount", "volume unmap"},
	{"mapping", "add|create", "volume map"},
	{"mapping", "remove|delete|rm", "volume unmap"},
	{"volume|vol|lun", "extend|expand|grow", "volume resize"},
	{"volume|vol|lun", "snapshot|snap", "snapshot create"},
	{"volume|vol|lun|snapshot|snap", "rollback", "snapshot revert"},
	{"volume|vol|lun", "restore|recover", "volume undelete"},
	{"volume|vol|lun", "backup", "backup run"},
	{"system|cluster", "status|health", "status"},
	{"cluster", "init|create", "init"},
	{"health|df|alerts", "", "status"},
	{"log|logs|events", "", "event list"},
};

/* Objects that are easily confused. The first that has the verb is meant. */
static const struct {
	const char *nouns, *others[3];
} relatives[] = {
	{"disk|drive|device", {"device", "disk"}},
	{"osd", {"device", "sds"}},
	{"server|node|sds", {"server", "sds"}},
	{"host", {"server", "sds"}},
	{"client|hypervisor", {"sdc"}},
	{"volume|vol|lun|image", {"volume", "snapshot"}},
	{"snapshot|snap", {"snapshot", "volume"}},
	{"cluster", {"system"}},
	{"rack", {"fault-set"}},
	{"mon|monitor", {"mdm"}},
};

static bool is_among(const char *words, const char *word)
{
	return !*words || cli_word_index(words, word, strlen(word)) >= 0;
}

static bool name_command(const char *noun, const char *verb, char *text, size_t room)
{
	const struct cli_verb *v = cli_find_command(noun, verb);

	if (v)
		snprintf(text, room, "%s%s%s", v->noun, *v->verb ? " " : "", v->verb);
	return v;
}

static bool guess_singular(const char *noun, const char *verb, char *text, size_t room)
{
	for (size_t i = 0; i < sizeof(phrases) / sizeof(phrases[0]); i++)
		if (is_among(phrases[i].nouns, noun) && is_among(phrases[i].verbs, verb))
			return snprintf(text, room, "%s", phrases[i].command);
	if (name_command(noun, verb, text, room))
		return true;
	for (size_t i = 0; i < sizeof(relatives) / sizeof(relatives[0]); i++)
		for (const char *const *other = relatives[i].others; *other; other++)
			if (is_among(relatives[i].nouns, noun) &&
			    name_command(*other, verb, text, room))
				return true;
	return false;
}

static bool guess_in_order(const char *noun, const char *verb, char *text, size_t room)
{
	size_t length = strlen(noun);
	char singular[64];

	snprintf(singular, sizeof(singular), "%.*s",
		 (int)length - (length && noun[length - 1] == 's'), noun);
	return guess_singular(noun, verb, text, room) || guess_singular(singular, verb, text, room);
}

bool cli_guess(const char *noun, const char *verb, char *text, size_t room)
{
	bool has_verb = verb && *verb != '-';

	return guess_in_order(noun, has_verb ? verb : "list", text, room) ||
	       (has_verb && !cli_find_command(noun, "list") &&
		guess_in_order(verb, noun, text, room));
}
