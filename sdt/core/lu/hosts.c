// SPDX-License-Identifier: MIT
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/hash.h"
#include "sdt/core/lu/lu_int.h"

#define OFFSET (SDT_STORE_SLOT_BYTES / 2) /* between the two records of reservations */
#define BYTES (SDT_HOSTS_MAX * sizeof(ash_le64))

static void save(struct sdt_lu *lu);

static void transfer(struct sdt_lu *lu, uint8_t kind,
		     void (*done)(struct sdc_request *req, int status))
{
	struct sdc_io *io = &lu->hosts.req.io;

	*io = (struct sdc_io){
		.kind = kind,
		.fua = kind == SDC_WRITE,
		.offset = OFFSET,
		.bytes = BYTES,
		.iov = &io->iov1,
		.iovcnt = 1,
		.iov1 = {lu->hosts.transfer, BYTES},
	};
	lu->hosts.busy = true;
	lu->hosts.req.done = done;
	sdc_session_submit(&lu->store.session, &lu->hosts.req);
}

static void on_loaded(struct sdc_request *req, int status)
{
	struct sdt_lu *lu = ash_container_of(req, struct sdt_lu, hosts.req);

	lu->hosts.busy = false;
	memcpy(lu->hosts.known, lu->hosts.transfer, BYTES);
	sdt_lu_loaded(lu, status);
}

void sdt_hosts_load(struct sdt_lu *lu)
{
	transfer(lu, SDC_READ, on_loaded);
}

static void on_saved(struct sdc_request *req, int status)
{
	struct sdt_lu *lu = ash_container_of(req, struct sdt_lu, hosts.req);

	lu->hosts.busy = false;
	if (status)
		lu->hosts.dirty = true; /* the next identification tries again */
	else
		save(lu);
	sdt_lu_wake(lu);
}

static void save(struct sdt_lu *lu)
{
	if (!lu->hosts.dirty || lu->hosts.busy || !sdt_lu_serving(lu))
		return;
	lu->hosts.dirty = false;
	memcpy(lu->hosts.transfer, lu->hosts.known, BYTES);
	transfer(lu, SDC_WRITE, on_saved);
}

void sdt_lu_track_hosts(struct sdt_lu *lu)
{
	lu->hosts.known = ash_xcalloc(2, BYTES);
	lu->hosts.transfer = lu->hosts.known + SDT_HOSTS_MAX;
}

void sdt_hosts_release(struct sdt_lu *lu)
{
	free(lu->hosts.known);
	lu->hosts = (struct sdt_hosts){0};
}

/* ---------------------------------------------------------------- entries */

#define LASTING 1ull /* set in every entry of 0.4.0 */

static uint64_t host_entry(const char *host)
{
	return ash_hash64(host, strlen(host)) | LASTING;
}

static uint64_t port_entry(const char *host, const char *port)
{
	ash_le64 both[2] = {ash_put64(host_entry(host)), ash_put64(ash_hash64(port, strlen(port)))};

	return ash_hash64(both, sizeof(both)) | 2 | LASTING;
}

/* Follows a host's entry unless 0.4.0 wrote that, which did not record ports. */
static uint64_t by_port_entry(const char *host)
{
	return port_entry(host, "");
}

static bool has(const struct sdt_hosts *hosts, uint64_t entry)
{
	for (unsigned at = 0; at < SDT_HOSTS_MAX && ash_get64(hosts->known[at]); at++)
		if ((ash_get64(hosts->known[at]) | LASTING) == (entry | LASTING))
			return true;
	return false;
}

static void forget_one(struct sdt_hosts *hosts)
{
	unsigned at = 0;

	while (at < SDT_HOSTS_MAX && ash_get64(hosts->known[at]) & LASTING)
		at++;
	at %= SDT_HOSTS_MAX;
	memmove(hosts->known + at, hosts->known + at + 1,
		(SDT_HOSTS_MAX - 1 - at) * sizeof(*hosts->known));
	hosts->known[SDT_HOSTS_MAX - 1] = ash_put64(0);
}

static void add(struct sdt_hosts *hosts, uint64_t entry)
{
	unsigned at = 0;

	if (has(hosts, entry))
		return;
	if (ash_get64(hosts->known[SDT_HOSTS_MAX - 1]))
		forget_one(hosts);
	while (ash_get64(hosts->known[at]))
		at++;
	hosts->known[at] = ash_put64(entry);
	hosts->dirty = true;
}

bool sdt_lu_knows_port(const struct sdt_lu *lu, const char *host, const char *port)
{
	const struct sdt_hosts *hosts = &lu->hosts;

	return !hosts->known || has(hosts, port_entry(host, port)) ||
	       (has(hosts, host_entry(host)) && !has(hosts, by_port_entry(host)));
}

void sdt_lu_add_port(struct sdt_lu *lu, const char *host, const char *port, bool transient)
{
	if (!sdt_lu_knows_port(lu, host, port)) {
		add(&lu->hosts, host_entry(host)); /* for a 0.4.0 node that takes over */
		add(&lu->hosts, by_port_entry(host));
		add(&lu->hosts, port_entry(host, port) & ~(transient ? LASTING : 0));
	}
	save(lu);
}
