// SPDX-License-Identifier: MIT
/* The commands that break things and mend them: the operator's, or the dev cluster's. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/drill/drill.h"
#include "common/base/clean.h"

#define DEFAULT_FILE "/etc/ashlar/drill.conf"
#define COMMAND_MAX 2000

static const char *const known[] = {
	"sds-stop",	   "sds-start",	  "sds-stuck-stop",
	"sds-stuck-start", "device-stop", "device-start",
	"mdm-stop",	   "mdm-start",	  "network-stop",
	"network-start",   "device-sds",  "device-hint",
	"network-hint",	   NULL,
};

static const char *const lists[] = {"device-sds", NULL};

static void key_of(enum drill_kind kind, const char *what, char *buf, size_t room)
{
	snprintf(buf, room, "%s-%s", drill_kinds[kind].means, what);
}

/* --stop-command and --start-command are for the kind that is drilled. */
static void take_flag(const struct cli_args *a, struct drill_means *m, const char *option,
		      const char *what)
{
	char key[40];

	if (!cli_has(a, option) || !cli_given(a, option))
		return;
	key_of((enum drill_kind)cli_number(a, "kind"), what, key, sizeof(key));
	ash_conf_set_flag(&m->conf, key, cli_text(a, option));
}

struct ash_error drill_means_load(const struct cli_args *a, struct drill_means *m)
{
	const char *path = cli_given(a, "commands") ? cli_text(a, "commands")
						    : getenv("ASHLAR_DRILL_COMMANDS");
	struct ash_error err = ash_error_ok();

	*m = (struct drill_means){.conf = {.lists = lists,
					   .commands = true,
					   .unique = "join commands with && on one line"}};
	if (!path && !access(DEFAULT_FILE, F_OK))
		path = DEFAULT_FILE;
	if (path && *path) {
		snprintf(m->path, sizeof(m->path), "%s", path);
		err = ash_conf_load(&m->conf, path, known);
	}
	take_flag(a, m, "stop-command", "stop");
	take_flag(a, m, "start-command", "start");
	return err;
}

void drill_means_done(struct drill_means *m)
{
	ash_conf_done(&m->conf);
}

static const char *command(const struct drill_means *m, enum drill_kind kind, const char *what)
{
	char key[40];

	key_of(kind, what, key, sizeof(key));
	return ash_conf_get(&m->conf, key, "");
}

/* What makes drills of the kind possible, if the file knows something better than commands: that of
 * a dev cluster does. */
static const char *hint(const struct drill_means *m, enum drill_kind kind)
{
	return command(m, kind, "hint");
}

void drill_means_lack(const struct drill_means *m, enum drill_kind kind, char *buf, size_t room)
{
	const char *what = !*command(m, kind, "stop")	 ? "stop"
			   : !*command(m, kind, "start") ? "start"
							 : NULL;

	snprintf(buf, room, "%s", "");
	if (what && *hint(m, kind))
		snprintf(buf, room, "%s", hint(m, kind));
	else if (what)
		snprintf(buf, room, "no %s-%s in %s", drill_kinds[kind].means, what,
			 *m->path ? m->path : DEFAULT_FILE);
}

bool drill_means_reach(const struct drill_means *m, const char *sds)
{
	const char *one;
	size_t i = 0;

	while ((one = ash_conf_nth(&m->conf, "device-sds", i)) && strcmp(one, sds))
		i++;
	return one || !i;
}

/* ---------------------------------------------------------------- {words} */

/* The host of "host:port" and "[v6]:port". */
static void host_of(const char *address, char *buf, size_t room)
{
	const char *colon = strrchr(address, ':');
	size_t n = strlen(address);

	if (*address == '[') {
		address++;
		n = strcspn(address, "]");
	} else if (colon && strchr(address, ':') == colon) {
		n = (size_t)(colon - address);
	}
	snprintf(buf, room, "%.*s", (int)n, address);
}

/* Addresses and paths were typed by somebody: a shell may not see more in them than a word. */
static bool is_word(const char *text)
{
	return *text && text[strspn(text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
					  "0123456789._:/@%+=,-")] == '\0';
}

static struct ash_error expand(const char *form, const struct drill_target *t, char *buf)
{
	char host[256];
	const struct {
		const char *word, *value;
	} words[] = {{"{name}", t->name},
		     {"{address}", t->address},
		     {"{host}", host},
		     {"{sds}", *t->sds ? t->sds : t->name},
		     {"{device}", *t->sds ? t->name : ""},
		     {"{path}", t->path}};
	size_t at = 0;

	host_of(t->address, host, sizeof(host));
	while (*form && at < COMMAND_MAX - 1) {
		size_t i = 0, n = sizeof(words) / sizeof(words[0]);

		while (i < n && strncmp(form, words[i].word, strlen(words[i].word)))
			i++;
		if (i == n) {
			buf[at++] = *form++;
			continue;
		}
		if (!is_word(words[i].value))
			return ash_error_make(
				ASH_E_INVALID,
				"%s of \"%s\" is \"%.100s\", which is unsafe in a shell "
				"command; remove %s from it",
				words[i].word, t->name, words[i].value, words[i].word);
		form += strlen(words[i].word);
		at += (size_t)snprintf(buf + at, COMMAND_MAX - at, "%s", words[i].value);
	}
	if (at >= COMMAND_MAX - 1)
		return ash_error_make(ASH_E_INVALID,
				      "the command for \"%s\" is longer than %d characters",
				      t->name, COMMAND_MAX - 2);
	buf[at] = '\0';
	return ash_error_ok();
}

void drill_commands_free(char **commands, size_t count)
{
	for (size_t i = 0; commands && i < count; i++)
		free(commands[i]);
	free(commands);
}

/* What stands in a file is for all devices: without a word for the one that is meant it breaks
 * others, too. */
static struct ash_error check_device(const struct drill_means *m, const struct drill_plan *plan,
				     const char *what, const char *form)
{
	const struct drill_target *t = plan->target;
	char key[40];

	key_of(plan->kind, what, key, sizeof(key));
	if (plan->kind != DRILL_DEVICE || ash_conf_is_flag(&m->conf, key))
		return ash_error_ok();
	if (!drill_means_reach(m, t->sds))
		return ash_error_make(ASH_E_USAGE,
				      "the commands in %s do not cover device \"%s\": its SDS "
				      "\"%s\" is not listed in device-sds",
				      m->path, t->name, t->sds);
	if (t->besides && !strstr(form, "{device}") && !strstr(form, "{name}") &&
	    !strstr(form, "{path}"))
		return ash_error_make(
			ASH_E_USAGE,
			"%s in %s does not identify the device and could affect others of "
			"\"%s\"; use {device} or {path} in it",
			key, m->path, t->sds);
	return ash_error_ok();
}

struct ash_error drill_means_commands(const struct drill_means *m, const struct drill_plan *plan,
				      const char *what, char ***ret_commands)
{
	const char *form = command(m, plan->kind, what), *means = drill_kinds[plan->kind].means;
	char **all = ash_xcalloc(plan->targets + 1, sizeof(*all));
	struct ash_error err = ash_error_ok();

	if (!*form && *hint(m, plan->kind))
		err = ash_error_make(
			ASH_E_USAGE,
			"no command to %s a %s: %s, or use --%s-command 'ssh root@{host} ...'",
			what, drill_kinds[plan->kind].noun, hint(m, plan->kind), what);
	else if (!*form)
		err = ash_error_make(
			ASH_E_USAGE,
			"no command to %s a %s: use --%s-command 'ssh root@{host} ...', or "
			"put %s-%s = ... in %s",
			what, drill_kinds[plan->kind].noun, what, means, what,
			*m->path ? m->path : DEFAULT_FILE);
	else
		err = check_device(m, plan, what, form);
	for (size_t i = 0; i < plan->targets && !ash_failed(&err); i++) {
		const char *its = plan->target[i].is_mdm ? command(m, DRILL_MDM, what) : form;

		all[i] = ash_xcalloc(1, COMMAND_MAX);
		if (!*its)
			err = ash_error_make(
				ASH_E_USAGE,
				"no command to %s the site's MDM: put mdm-%s = ... in %s", what,
				what, *m->path ? m->path : DEFAULT_FILE);
		else
			err = expand(its, &plan->target[i], all[i]);
	}
	if (ash_failed(&err))
		drill_commands_free(all, plan->targets);
	else
		*ret_commands = all;
	return err;
}
