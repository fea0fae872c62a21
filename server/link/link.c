// SPDX-License-Identifier: MIT
#include "server/link/link.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>

#include "common/base/clean.h"
#include "common/base/pb.h"

#define PIECE_BYTES 65536
#define REPLY_MAX_BYTES (SERVER_BUNDLE_MAX_BYTES + PIECE_BYTES)
#define TIMEOUT_S 1800 /* an installation also builds the kernel client */
#define INSPECT_TIMEOUT_S 150

int server_write_all(int fd, const void *data, size_t bytes)
{
	for (size_t done = 0; done < bytes;) {
		ssize_t n = write(fd, (const char *)data + done, bytes - done);

		if (n < 0)
			return -errno;
		done += (size_t)n;
	}
	return 0;
}

static int connect_helper(unsigned timeout_s)
{
	const struct sockaddr_un address = {AF_UNIX, SERVER_HELPER_SOCKET};
	const struct timeval timeout = {.tv_sec = timeout_s};
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0), err;

	if (fd < 0)
		return -errno;
	setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout));
	setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof(timeout));
	if (!connect(fd, (const struct sockaddr *)&address, sizeof(address)))
		return fd;
	err = errno;
	close(fd);
	return -err;
}

/* Errors do not matter: the helper stops reading when it refuses, and its reply says why. */
static void send_request(int fd, const char *line, const int *payload)
{
	char piece[PIECE_BYTES];
	bool failed = server_write_all(fd, line, strlen(line)) || server_write_all(fd, "\n", 1);
	ssize_t n;

	for (; payload && *payload >= 0; payload++)
		while (!failed && (n = read(*payload, piece, sizeof(piece))) > 0)
			failed = server_write_all(fd, piece, (size_t)n);
	shutdown(fd, SHUT_WR);
}

static Pb__AgentResult *receive_reply(int fd)
{
	ash_auto_free uint8_t *data = NULL;
	size_t bytes = 0;
	ssize_t n;

	do {
		data = ash_xrealloc(data, bytes + PIECE_BYTES);
		n = read(fd, data + bytes, PIECE_BYTES);
		bytes += n > 0 ? (size_t)n : 0;
	} while (n > 0 && bytes <= REPLY_MAX_BYTES);
	/* A reset follows the reply if the helper has left part of the request unread. */
	if (!bytes || (n && errno != ECONNRESET))
		return NULL;
	return pb__agent_result__unpack(NULL, bytes, data);
}

static struct ash_error call(const char *line, const int *payload, unsigned timeout_s,
			     Pb__AgentResult **ret_result)
{
	ash_auto_close int fd = connect_helper(timeout_s);
	struct ash_error err = ash_error_ok();
	Pb__AgentResult *result;

	if (fd < 0)
		return ash_error_make(
			ASH_E_STATE,
			"cannot reach %s: %s; see `systemctl status ashlar-helper.socket`",
			SERVER_HELPER_SOCKET, strerror(-fd));
	send_request(fd, line, payload);
	result = receive_reply(fd);
	if (!result)
		return ash_error_make(ASH_E_STATE, "ashlar-helper did not answer; see `journalctl "
						   "--unit 'ashlar-helper*'`");
	if (result->code)
		err = ash_error_make(result->code, "%s", result->message);
	if (!result->code && ret_result)
		*ret_result = result;
	else
		ash_pb_free(result);
	return err;
}

struct ash_error server_helper_call(const char *line, const int *payload,
				    Pb__AgentResult **ret_result)
{
	return call(line, payload, TIMEOUT_S, ret_result);
}

Pb__Inventory *server_helper_inspect(const char *part)
{
	Pb__Inventory failed = PB__INVENTORY__INIT, *inventory = NULL;
	Pb__AgentResult *result = NULL;
	struct ash_error err;
	char line[32];

	snprintf(line, sizeof(line), "inspect %s", part);
	err = call(line, NULL, INSPECT_TIMEOUT_S, &result);
	if (result)
		inventory = pb__inventory__unpack(NULL, result->data.len, result->data.data);
	ash_pb_free(result);
	failed.error = ash_failed(&err) ? err.message : (char *)"the inventory is malformed";
	return inventory ? inventory : ash_pb_clone(&failed);
}
