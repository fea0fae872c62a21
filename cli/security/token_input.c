// SPDX-License-Identifier: MIT
/* Reads a token from standard input. A terminal or a mail may have broken it into lines. */
#include <errno.h>
#include <poll.h>
#include <string.h>
#include <unistd.h>

#include "cli/security/security.h"
#include "common/tls/token.h"

#define ADDRESS_CHARS "0123456789abcdef.:,[] \t\r\n"

/* Unbuffered, so that poll() tells whether more has been pasted. */
static bool read_line(char *line, size_t room)
{
	size_t length = 0;

	while (length + 1 < room && read(STDIN_FILENO, line + length, 1) == 1)
		if (line[length++] == '\n')
			break;
	line[length] = '\0';
	return length;
}

static bool more_is_waiting(void)
{
	return poll(&(struct pollfd){.fd = STDIN_FILENO, .events = POLLIN}, 1, 0) == 1;
}

/* It never waits for the end of the input: a script may keep that open. */
int cli_token_read(struct ash_token *ret_token)
{
	char text[2 * ASH_TOKEN_TEXT] = "", *line = text;
	int rv = -EINVAL;

	while (read_line(line, sizeof(text) - (size_t)(line - text))) {
		if (!rv && line[strspn(line, ADDRESS_CHARS)])
			break;
		rv = ash_token_parse(text, ret_token);
		if ((!rv || !strstr(text, "ashlar1.") || isatty(STDIN_FILENO)) &&
		    !more_is_waiting())
			break;
		line += strlen(line);
	}
	return rv;
}
