// SPDX-License-Identifier: MIT
/* Checks of what the daemons need from their host. */
#include <errno.h>
#include <glob.h>
#include <grp.h>
#include <ifaddrs.h>
#include <limits.h>
#include <net/if.h>
#include <netdb.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/statvfs.h>
#include <sys/timex.h>
#include <unistd.h>

#include "cli/host/host.h"
#include "common/base/size.h"
#include "common/io/host/uring.h"
#include "common/io/probe.h"
#include "common/io/rdma/library.h"
#include "common/map/agents/disks.h"

#define SERVICE_ACCOUNT "ashlar"
#define GROUPS_MAX 256
#define LINE_BYTES 192
#define REACTOR_BUFFER_MIB 64u

static struct host_result io_uring_failure(struct ash_error err)
{
	char *remedy = strstr(err.message, "; ");

	if (!remedy)
		return host_result(HOST_FAILED, "check the resource limits and the kernel log",
				   "%s", err.message);
	*remedy = '\0';
	return host_result(HOST_FAILED, remedy + 2, "%s", err.message);
}

static bool service_account_is_in(long group)
{
	const struct passwd *account = getpwnam(SERVICE_ACCOUNT);
	gid_t groups[GROUPS_MAX];
	int count = GROUPS_MAX;

	if (!account || getgrouplist(SERVICE_ACCOUNT, account->pw_gid, groups, &count) < 0)
		return false;
	for (int i = 0; i < count; i++)
		if (groups[i] == group)
			return true;
	return false;
}

struct host_result host_check_io_uring(void)
{
	struct ash_error err = ash_reactor_probe();

	if (ash_failed(&err))
		return io_uring_failure(err);
	/* Root is exempt from this policy, but the units do not run as root. */
	if (geteuid() == 0 && ash_uring_policy() == ASH_URING_GROUP_ONLY &&
	    !service_account_is_in(ash_uring_group()))
		return io_uring_failure(ash_uring_explain(-EPERM));
	return host_result(HOST_OK, NULL, "a ring with the daemons' flags was created");
}

struct host_result host_check_locked_memory(void)
{
	const size_t bytes = (size_t)REACTOR_BUFFER_MIB << 20;
	void *memory = mmap(NULL, bytes, PROT_READ, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	bool locked = memory != MAP_FAILED && !mlock2(memory, bytes, MLOCK_ONFAULT);
	struct rlimit limit = {0};

	if (memory != MAP_FAILED)
		munmap(memory, bytes);
	if (locked)
		return host_result(HOST_OK, NULL, "%u MiB can be locked", REACTOR_BUFFER_MIB);
	getrlimit(RLIMIT_MEMLOCK, &limit);
	return host_result(
		HOST_WARNING,
		"the systemd units raise the limit themselves; for other processes, raise "
		"memlock in /etc/security/limits.conf or with `ulimit -l`",
		"cannot lock %u MiB (limit %llu KiB): disk I/O is slower and RDMA can fail",
		REACTOR_BUFFER_MIB, (unsigned long long)limit.rlim_cur >> 10);
}

static const char *rdma_packages(void)
{
	switch (host_family()) {
	case HOST_RED_HAT:
		return "as root, run `dnf install rdma-core libibverbs librdmacm`";
	case HOST_OTHER:
		return "install rdma-core with libibverbs, librdmacm and the adapter's provider";
	default:
		return "as root, run `apt install rdma-core ibverbs-providers librdmacm1`";
	}
}

/* @ports and @active leave out iWARP. @numa: "; NAME is on NUMA node N (CPUs LIST)" for each. */
struct adapters {
	size_t ports, active, iwarp;
	char numa[256];
};

/* The first line, which is empty if the file is missing. */
static const char *read_attribute(const char *folder, const char *name, char ret_line[LINE_BYTES])
{
	char path[PATH_MAX];

	snprintf(path, sizeof(path), "%s/%s", folder, name);
	ret_line[host_read(path, ret_line, LINE_BYTES)] = '\0';
	ret_line[strcspn(ret_line, "\n")] = '\0';
	return ret_line;
}

static void add_adapter(struct adapters *all, const char *folder)
{
	char pattern[PATH_MAX], line[LINE_BYTES], cpus[LINE_BYTES];
	size_t at = strlen(all->numa), room = sizeof(all->numa) - at;
	glob_t ports = {0};

	/* libibverbs derives the transport type from this. */
	if (strstr(read_attribute(folder, "node_type", line), "RNIC")) {
		all->iwarp++;
		return;
	}
	snprintf(pattern, sizeof(pattern), "%s/ports/*", folder);
	glob(pattern, GLOB_NOSORT, NULL, &ports);
	all->ports += ports.gl_pathc;
	for (size_t i = 0; i < ports.gl_pathc; i++)
		all->active +=
			strstr(read_attribute(ports.gl_pathv[i], "state", line), "ACTIVE") != NULL;
	globfree(&ports);
	if (!*read_attribute(folder, "device/numa_node", line) || *line == '-')
		return;
	if (snprintf(all->numa + at, room, "; %s is on NUMA node %s (CPUs %s)",
		     strrchr(folder, '/') + 1, line,
		     read_attribute(folder, "device/local_cpulist", cpus)) >= (int)room)
		all->numa[at] = '\0';
}

static struct adapters find_adapters(void)
{
	struct adapters all = {0};
	glob_t folders = {0};

	glob("/sys/class/infiniband/*", 0, NULL, &folders);
	for (size_t i = 0; i < folders.gl_pathc; i++)
		add_adapter(&all, folders.gl_pathv[i]);
	globfree(&folders);
	return all;
}

static bool has_provider(void)
{
	int count = 0;
	struct ibv_device **devices = ash_rdma_lib.ibv_get_device_list(&count);

	if (devices)
		ash_rdma_lib.ibv_free_device_list(devices);
	return count > 0;
}

struct host_result host_check_rdma(void)
{
	struct adapters all = find_adapters();
	const char *why;

	if (!all.ports && all.iwarp)
		return host_result(HOST_WARNING,
				   "switch the adapter to RoCE v2 if it has that mode",
				   "iWARP is not supported; data uses TCP");
	if (!all.ports)
		return host_result(HOST_OK, NULL, "no adapter; data uses TCP");
	why = ash_rdma_load();
	if (why)
		return host_result(HOST_WARNING, rdma_packages(), "%s", why);
	if (!all.active)
		return host_result(HOST_WARNING,
				   "check the cables and, for InfiniBand, the subnet manager",
				   "no port is active");
	if (access(ASH_RDMA_CM_DEVICE, R_OK | W_OK))
		return host_result(
			HOST_WARNING,
			"as root, run `modprobe rdma_ucm`; rdma-core's udev rules load it "
			"at boot and grant access",
			ASH_RDMA_CM_DEVICE ": %s", strerror(errno));
	if (!has_provider())
		return host_result(HOST_WARNING, rdma_packages(),
				   "libibverbs has no provider for the adapter");
	return host_result(HOST_OK, NULL, "%zu of %zu ports are active%s", all.active, all.ports,
			   all.numa);
}

/* Whether an RDMA portal could listen at @address. iWARP is not supported. */
static bool suits_portal(struct rdma_event_channel *channel, const struct ifaddrs *address)
{
	struct sockaddr *at = address->ifa_addr;
	struct rdma_cm_id *id;
	bool suits;

	if (!at || (at->sa_family != AF_INET && at->sa_family != AF_INET6) ||
	    (address->ifa_flags & (IFF_LOOPBACK | IFF_RUNNING)) != IFF_RUNNING ||
	    (at->sa_family == AF_INET6 && ((struct sockaddr_in6 *)at)->sin6_scope_id) ||
	    ash_rdma_lib.rdma_create_id(channel, &id, NULL, RDMA_PS_TCP))
		return false;
	suits = !ash_rdma_lib.rdma_bind_addr(id, at) && id->verbs &&
		id->verbs->device->transport_type == IBV_TRANSPORT_IB;
	ash_rdma_lib.rdma_destroy_id(id);
	return suits;
}

static void list_portal_addresses(struct rdma_event_channel *channel, char *text, size_t room)
{
	struct ifaddrs *all;

	if (getifaddrs(&all))
		return;
	for (const struct ifaddrs *a = all; a; a = a->ifa_next) {
		char host[INET6_ADDRSTRLEN];
		size_t at = strlen(text);

		if (suits_portal(channel, a) &&
		    !getnameinfo(a->ifa_addr, sizeof(struct sockaddr_in6), host, sizeof(host), NULL,
				 0, NI_NUMERICHOST) &&
		    at + strlen(host) + 2 < room)
			snprintf(text + at, room - at, "%s%s", at ? ", " : "", host);
	}
	freeifaddrs(all);
}

/* The check "rdma" reports why an adapter is unusable. */
struct host_result host_check_nvme_rdma(void)
{
	struct rdma_event_channel *channel = NULL;
	char addresses[160] = "";

	if (!access(ASH_RDMA_CM_DEVICE, R_OK | W_OK) && !ash_rdma_load() && has_provider())
		channel = ash_rdma_lib.rdma_create_event_channel();
	if (!channel)
		return host_result(HOST_OK, NULL,
				   "no usable adapter, so --nvme-rdma cannot listen");
	list_portal_addresses(channel, addresses, sizeof(addresses));
	ash_rdma_lib.rdma_destroy_event_channel(channel);
	if (!*addresses)
		return host_result(
			HOST_WARNING,
			"for --nvme-rdma, give the adapter's interface a link and an IP address",
			"no RoCE or InfiniBand adapter has a link and an IP address");
	return host_result(HOST_OK, NULL, "--nvme-rdma can use %s", addresses);
}

struct host_result host_check_clock(void)
{
	static const char remedy[] = "run an NTP client, such as chrony or systemd-timesyncd; "
				     "schedules, snapshot protection and logins depend on the date";
	struct timex clock = {0};
	int state = adjtimex(&clock);

	if (state < 0)
		return host_result(HOST_WARNING, remedy, "cannot read the clock's state: %s",
				   strerror(errno));
	if (state == TIME_ERROR)
		return host_result(HOST_WARNING, remedy, "the clock is not synchronized");
	return host_result(HOST_OK, NULL, "synchronized to within %ld ms", clock.maxerror / 1000);
}

struct host_result host_check_state_space(void)
{
	const uint64_t needed_bytes = 64 << 20; /* for an MDM's log */
	uint64_t free_bytes;
	struct statvfs fs;
	char left[32];

	if (statvfs("/var/lib/ashlar/mdm", &fs) && statvfs("/var/lib/ashlar", &fs) &&
	    statvfs("/var/lib", &fs))
		return host_result(HOST_WARNING, "create /var/lib", "/var/lib cannot be examined");
	free_bytes = (uint64_t)fs.f_bavail * fs.f_frsize;
	ash_size_format(free_bytes, left, sizeof(left));
	if (free_bytes >= needed_bytes &&
	    !ash_state_space_is_low((uint64_t)fs.f_blocks * fs.f_frsize, free_bytes))
		return host_result(HOST_OK, "", "%s free for /var/lib/ashlar", left);
	return host_result(free_bytes < needed_bytes ? HOST_FAILED : HOST_WARNING,
			   "free 1 GiB on that file system", "only %s free for /var/lib/ashlar",
			   left);
}
