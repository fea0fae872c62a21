// SPDX-License-Identifier: MIT
#include "common/io/host/sock.h"

#include <errno.h>
#include <limits.h>
#include <linux/tcp.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/base/log.h"
#include "common/io/host/endpoint.h"

#define SPARE_FDS_PART 8
#define SPARE_FDS_MIN 32
#define ABSENT_MAX 2
#define CONTROL_MSS 1220 /* fits 1,280 bytes, the least MTU of IPv6 */

/* Written only before threads start. */
static uint8_t absent[ABSENT_MAX][16];
static unsigned absent_count;

/* BBR, where a host has it for its traffic to the internet, paces what it sends by timers, and all
 * but stops every ten seconds to measure the path. Between servers of one network that only costs.
 */
static void leave_bbr(int fd)
{
	static const char *const others[] = {"cubic", "reno"};
	char name[16] = "";
	socklen_t n = sizeof(name) - 1;

	if (getsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, name, &n) || strncmp(name, "bbr", 3))
		return;
	for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++)
		if (!setsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, others[i],
				(socklen_t)strlen(others[i])))
			return;
}

void ash_sock_tune(int fd, unsigned user_timeout_ms)
{
	int on = 1, idle = 5, interval = 2, count = 3;

	/* None of these can fail on a TCP socket; should one, the connection still works. */
	setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
	setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof(on));
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle, sizeof(idle));
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &interval, sizeof(interval));
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &count, sizeof(count));
	setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &user_timeout_ms, sizeof(user_timeout_ms));
	leave_bbr(fd);
}

void ash_sock_set_dscp(int fd, uint8_t dscp)
{
	int tos = dscp << 2;

	/* An IPv6 socket uses the first for IPv4 peers. An IPv4 socket refuses the second. */
	setsockopt(fd, IPPROTO_IP, IP_TOS, &tos, sizeof(tos));
	setsockopt(fd, IPPROTO_IPV6, IPV6_TCLASS, &tos, sizeof(tos));
}

bool ash_sock_is_mute(int fd, uint64_t bytes, unsigned ms)
{
	struct tcp_info info = {0};
	socklen_t n = sizeof(info);

	return !getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &n) &&
	       info.tcpi_bytes_received < bytes && info.tcpi_last_data_recv >= ms;
}

bool ash_sock_awaits_ack(int fd, unsigned ms)
{
	struct tcp_info info = {0};
	socklen_t n = sizeof(info);

	return !getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &n) &&
	       (info.tcpi_unacked || info.tcpi_notsent_bytes) && info.tcpi_last_ack_recv >= ms;
}

void ash_sock_discard_on_close(int fd)
{
	const struct linger none = {.l_onoff = 1};

	setsockopt(fd, SOL_SOCKET, SO_LINGER, &none, sizeof(none));
}

int ash_sock_bind_source(int fd, const struct ash_endpoint *from)
{
	struct ash_endpoint any_port = *from;
	struct sockaddr_storage addr;
	socklen_t bytes;
	int on = 1;

	any_port.port = 0;
	bytes = ash_sock_address(&any_port, &addr);
	/* Leaves the port to connect(), which can share it among destinations. */
	setsockopt(fd, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &on, sizeof(on));
	return bind(fd, (struct sockaddr *)&addr, bytes) ? -errno : 0;
}

bool ash_sock_same_host(const struct sockaddr_storage *own, const struct sockaddr_storage *peer)
{
	struct ash_endpoint here = {0}, there = {0};

	ash_sock_endpoint(own, &here);
	ash_sock_endpoint(peer, &there);
	return ash_endpoint_is_loopback(&there) || !memcmp(here.ip, there.ip, sizeof(here.ip));
}

int ash_sock_check_local(const struct ash_endpoint *at)
{
	struct sockaddr_storage addr;
	int fd, err;

	ash_sock_address(at, &addr);
	fd = socket(addr.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (fd < 0)
		return -errno;
	err = ash_sock_bind_source(fd, at);
	close(fd);
	return err;
}

bool ash_sock_may_be_absent(const struct ash_endpoint *at)
{
	for (unsigned i = 0; i < absent_count; i++)
		if (!memcmp(absent[i], at->ip, sizeof(at->ip)))
			return true;
	return false;
}

void ash_sock_allow_absent(const struct ash_endpoint *at)
{
	char text[64];

	if (absent_count == ABSENT_MAX || ash_sock_may_be_absent(at) ||
	    ash_sock_check_local(at) != -EADDRNOTAVAIL)
		return;
	memcpy(absent[absent_count++], at->ip, sizeof(at->ip));
	ash_log(ASH_LOG_WARN,
		"event=address_missing address=%s note=\"using the other networks until this host "
		"has the address again\"",
		ash_endpoint_text(at, text, sizeof(text)));
}

static int listen_failed(int fd, const struct ash_endpoint *at, int err, struct ash_error *ret_err)
{
	char text[64];

	if (fd >= 0)
		close(fd);
	*ret_err = ash_error_make(
		err == EADDRINUSE ? ASH_E_IN_USE : ASH_E_STATE, "cannot listen on %s: %s%s",
		ash_endpoint_text(at, text, sizeof(text)), strerror(err),
		err == EADDRINUSE      ? "; stop the process that uses it or choose another port"
		: err == EADDRNOTAVAIL ? "; use an address of this host"
				       : "");
	return -err;
}

static int listen_at(const struct ash_endpoint *at, bool anyway, uint16_t *ret_port,
		     struct ash_error *ret_err)
{
	struct sockaddr_storage addr;
	socklen_t bytes = ash_sock_address(at, &addr);
	struct ash_endpoint bound;
	int on = 1;
	int fd = socket(addr.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

	if (fd < 0)
		return listen_failed(fd, at, errno, ret_err);
	setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
	if (anyway) /* the option also applies to IPv6 sockets */
		setsockopt(fd, IPPROTO_IP, IP_FREEBIND, &on, sizeof(on));
	if (bind(fd, (struct sockaddr *)&addr, bytes) || listen(fd, 1024))
		return listen_failed(fd, at, errno, ret_err);
	bytes = sizeof(addr);
	if (getsockname(fd, (struct sockaddr *)&addr, &bytes))
		return listen_failed(fd, at, errno, ret_err);
	ash_sock_endpoint(&addr, &bound);
	if (ret_port)
		*ret_port = bound.port;
	return fd;
}

int ash_sock_listen(const struct ash_endpoint *at, uint16_t *ret_port, struct ash_error *ret_err)
{
	return listen_at(at, ash_sock_may_be_absent(at), ret_port, ret_err);
}

int ash_sock_listen_control(const struct ash_endpoint *at, struct ash_error *ret_err)
{
	int fd = ash_sock_listen(at, NULL, ret_err);
	int mss = CONTROL_MSS;

	if (fd >= 0 && !ash_endpoint_is_loopback(at))
		setsockopt(fd, IPPROTO_TCP, TCP_MAXSEG, &mss, sizeof(mss));
	return fd;
}

int ash_sock_listen_absent(const struct ash_endpoint *at, struct ash_error *ret_err)
{
	return listen_at(at, true, NULL, ret_err);
}

static int remove_stale_socket(const struct sockaddr_un *sa, struct ash_error *ret_err)
{
	struct stat st;
	int fd, err;

	if (lstat(sa->sun_path, &st))
		return 0;
	if (!S_ISSOCK(st.st_mode)) {
		*ret_err =
			ash_error_make(ASH_E_EXISTS, "%s exists and is not a socket", sa->sun_path);
		return -EEXIST;
	}
	fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	err = fd < 0 || connect(fd, (const struct sockaddr *)sa, sizeof(*sa)) ? errno : 0;
	if (fd >= 0)
		close(fd);
	if (err != ECONNREFUSED) {
		*ret_err =
			ash_error_make(ASH_E_EXISTS,
				       "%s is in use by another server; stop it, or choose another "
				       "--socket",
				       sa->sun_path);
		return -EADDRINUSE;
	}
	unlink(sa->sun_path);
	return 0;
}

int ash_sock_vacate_unix(const char *path, struct ash_error *ret_err)
{
	struct sockaddr_un sa = {.sun_family = AF_UNIX};

	if (strlen(path) >= sizeof(sa.sun_path)) {
		*ret_err =
			ash_error_make(ASH_E_INVALID, "%s: a socket's path has at most %zu bytes",
				       path, sizeof(sa.sun_path) - 1);
		return -ENAMETOOLONG;
	}
	memcpy(sa.sun_path, path, strlen(path) + 1);
	return remove_stale_socket(&sa, ret_err);
}

int ash_sock_listen_unix(const char *path, struct ash_error *ret_err)
{
	struct sockaddr_un sa = {.sun_family = AF_UNIX};
	int fd, err = ash_sock_vacate_unix(path, ret_err);

	if (err)
		return err;
	memcpy(sa.sun_path, path, strlen(path) + 1);
	fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (fd < 0) {
		err = errno;
		*ret_err = ash_error_make(ASH_E_INTERNAL, "no socket: %s", strerror(err));
		return -err;
	}
	if (bind(fd, (struct sockaddr *)&sa, sizeof(sa)) || listen(fd, SOMAXCONN)) {
		err = errno;
		*ret_err = ash_error_make(
			ASH_E_STATE,
			"cannot listen on %s: %s; choose another --socket in a writable directory",
			path, strerror(err));
		close(fd);
		return -err;
	}
	return fd;
}

int ash_sock_fd_max(void)
{
	struct rlimit lim;
	int all, part;

	if (getrlimit(RLIMIT_NOFILE, &lim) || lim.rlim_cur > INT_MAX)
		return INT_MAX;
	all = (int)lim.rlim_cur;
	part = all / SPARE_FDS_PART;
	return all - (part > SPARE_FDS_MIN ? part : SPARE_FDS_MIN);
}

bool ash_log_limit_pass(struct ash_log_limit *limit, const uint8_t key[16], uint64_t now_ns)
{
	size_t free_slot = 0;

	for (size_t i = 0; i < sizeof(limit->slot) / sizeof(limit->slot[0]); i++) {
		if (limit->slot[i].until_ns > now_ns && memcmp(limit->slot[i].key, key, 16) == 0)
			return false;
		if (limit->slot[i].until_ns < limit->slot[free_slot].until_ns)
			free_slot = i;
	}
	/* Many strangers at once: only so many lines a minute in all. */
	if (limit->slot[free_slot].until_ns > now_ns)
		return false;
	memcpy(limit->slot[free_slot].key, key, 16);
	limit->slot[free_slot].until_ns = now_ns + 60000000000ull;
	return true;
}
