// SPDX-License-Identifier: MIT
/* The syntax of configuration files; see conf.h. */
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/conf.h"
#include "common/base/log.h"

#define BLANKS " \t"
#define NO_BREAK_SPACE "\xc2\xa0"

struct parser {
	struct ash_conf *conf;
	const char *const *known;
	const char *name;
	char *rest;		   /* lines not yet read */
	unsigned line, lines_read; /* @line: where the current setting starts */
	const char *last_key;	   /* NULL at the start of a section */
	size_t last_indent;
};

static char *trim(char *text)
{
	size_t length = strlen(text);

	while (length && isspace((unsigned char)text[length - 1]))
		text[--length] = '\0';
	return text + strspn(text, BLANKS);
}

static bool starts_comment(char c)
{
	return c == '#' || c == ';';
}

static char *next_line(struct parser *p)
{
	char *line = p->rest, *end = line + strcspn(line, "\r\n");

	p->rest = end + (strncmp(end, "\r\n", 2) != 0 ? *end != '\0' : 2);
	*end = '\0';
	p->lines_read++;
	trim(line);
	return line;
}

void ash_conf_fold_key(char *key)
{
	for (; *key; key++)
		*key = (char)(*key == '_' ? '-' : tolower((unsigned char)*key));
}

/* The entry of @keys that the first @length characters of @text spell, or NULL. */
static const char *find_key(const char *const *keys, const char *text, size_t length)
{
	char key[64];

	snprintf(key, sizeof(key), "%.*s", (int)length, text);
	ash_conf_fold_key(key);
	for (; keys && *keys; keys++)
		if (!strcmp(*keys, key))
			return *keys;
	return NULL;
}

static bool is_list(const struct parser *p, const char *key)
{
	return find_key(p->conf->lists, key, strlen(key)) != NULL;
}

/*
 * Where @value ends: at a comment or at the end of the line. Quotes count anywhere in a shell
 * command, otherwise only at the start. *@ret_open: a quote is not closed.
 */
static char *value_end(char *value, bool command, bool *ret_open)
{
	const char *first = value + strspn(value, BLANKS);
	bool after_blank = false;
	char quote = 0, *c;

	for (c = value; *c && (quote || !after_blank || !starts_comment(*c)); c++) {
		after_blank = isblank((unsigned char)*c);
		if (command && *c == '\\' && quote != '\'' && c[1])
			c++;
		else if (*c == quote)
			quote = 0;
		else if (!quote && (*c == '"' || *c == '\'') && (command || c == first))
			quote = *c;
	}
	*ret_open = quote != 0;
	return c;
}

/* Joins continued lines to @value, in place, and cuts its comment off. */
static struct ash_error read_value(struct parser *p, const char *key, char *value, bool command)
{
	bool open;
	char *end = value_end(value, command, &open);

	while (!*end && end > value && end[-1] == '\\') {
		const char *more = trim(next_line(p));

		if (!*more || starts_comment(*more))
			return ash_error_make(ASH_E_USAGE, "%s: nothing follows the backslash",
					      key);
		memmove(end - 1, more, strlen(more) + 1);
		end = value_end(value, command, &open);
	}
	/* The shell judges the quotes of a command. */
	if (open && !command)
		return ash_error_make(ASH_E_USAGE, "%s: missing closing quote", key);
	if (command && *end == ';')
		ash_log(ASH_LOG_WARN,
			"event=conf_comment file=%s line=%u key=%s note=\"' ;' starts a comment; write 'a; b' to run two commands\"",
			p->name, p->line, key);
	*end = '\0';
	return ash_error_ok();
}

static struct ash_error add_setting(struct parser *p, const char *key, char *value)
{
	bool command = p->conf->commands && !is_list(p, key);
	struct ash_error err = read_value(p, key, value, command);

	if (ash_failed(&err))
		return err;
	value = trim(value);
	if (!strncmp(value, "“", strlen("“")) || !strncmp(value, "‘", strlen("‘")))
		return ash_error_make(ASH_E_USAGE, "%s: typographic quotes; use \" or '", key);
	if (!command && (*value == '"' || *value == '\'')) {
		char *closing = strchr(value + 1, *value);

		if (closing[1])
			return ash_error_make(
				ASH_E_USAGE,
				"%s: text after the closing quote; write one value per line", key);
		*closing = '\0';
		value++;
	}
	if (p->conf->unique && !is_list(p, key) && ash_conf_nth(p->conf, key, 0))
		return ash_error_make(ASH_E_USAGE, "%s is set twice; %s", key, p->conf->unique);
	ash_conf_add(p->conf, key, value);
	return err;
}

/* An indented line without a key: another item of a list, or the value of an empty "key =". */
static struct ash_error continue_setting(struct parser *p, char *value)
{
	struct ash_conf_entry *last = &p->conf->entry[p->conf->count - 1];

	if (!*last->value) {
		free(last->key);
		free(last->value);
		p->conf->count--;
	} else if (!is_list(p, p->last_key)) {
		return ash_error_make(
			ASH_E_USAGE,
			"expected key = value; to continue %s, end the previous line with a backslash",
			p->last_key);
	}
	return add_setting(p, p->last_key, value);
}

/* Items of a list can look like settings: "also = sds=4" with "sds=8" indented below it. */
static bool is_nested_item(const struct parser *p, size_t indent, char after_key)
{
	return p->conf->nested && !strcmp(p->last_key, p->conf->nested) &&
	       indent > p->last_indent && after_key == '=';
}

static struct ash_error parse_section(struct parser *p, char *line)
{
	char *closing = strchr(line, ']');
	const char *after = closing ? trim(closing + 1) : NULL;

	p->last_key = NULL;
	if (!after || (*after && !starts_comment(*after)))
		return ash_error_make(ASH_E_USAGE, "expected [section] alone on the line");
	return ash_error_ok();
}

static struct ash_error parse_line(struct parser *p, char *line)
{
	size_t indent = strspn(line, BLANKS), length = 0;
	const char *key;
	char *separator;

	line += indent;
	if (!*line || starts_comment(*line))
		return ash_error_ok();
	if (*line == '[')
		return parse_section(p, line);
	while (isalnum((unsigned char)line[length]) || line[length] == '-' || line[length] == '_')
		length++;
	separator = line + length + strspn(line + length, BLANKS);
	key = find_key(p->known, line, length);
	if (indent && p->last_key &&
	    ((!key && *separator != '=' && strncmp(separator, ": ", 2) != 0 &&
	      !strstr(line, " = ")) ||
	     is_nested_item(p, indent, line[length])))
		return continue_setting(p, line);
	if (*separator != '=' && *separator != ':')
		return ash_error_make(ASH_E_USAGE, "expected key = value, found \"%.60s\"", line);
	if (!key)
		return ash_error_make(ASH_E_USAGE, "unknown key \"%.*s\"; see --help", (int)length,
				      line);
	p->last_key = key;
	p->last_indent = indent;
	return add_setting(p, key, separator + 1);
}

struct ash_error ash_conf_parse(struct ash_conf *conf, const char *text, const char *name,
				const char *const *known)
{
	char *copy = ash_xstrdup(text);
	struct parser p = {.conf = conf, .known = known, .name = name, .rest = copy};
	struct ash_error err = ash_error_ok();

	/* They come with text pasted from a web page, and are invisible. */
	for (char *c = copy; (c = strstr(c, NO_BREAK_SPACE));)
		c[0] = c[1] = ' ';
	while (*p.rest && !ash_failed(&err)) {
		p.line = p.lines_read + 1;
		err = parse_line(&p, next_line(&p));
	}
	if (ash_failed(&err))
		ash_error_wrap(&err, "%s: line %u: ", name, p.line);
	free(copy);
	return err;
}
