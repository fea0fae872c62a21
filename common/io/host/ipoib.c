// SPDX-License-Identifier: MIT
#include "common/io/host/ipoib.h"

#include <dirent.h>
#include <limits.h>
#include <net/if.h>
#include <net/if_arp.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/log.h"

#define LINE_BYTES 80
#define INTERFACES_MAX 64

/* The broadcast address contains the partition key. Unlike "pkey", bonds have it too. */
struct interface {
	char name[IF_NAMESIZE];
	char broadcast[LINE_BYTES];
};

/* @line is empty if the file is missing. */
static void read_line(const char *root, const char *folder, const char *name, const char *file,
		      char line[LINE_BYTES])
{
	char path[PATH_MAX];
	FILE *f;

	snprintf(path, sizeof(path), "%s/%s/%s/%s", root, folder, name, file);
	line[0] = '\0';
	f = fopen(path, "re");
	if (!f)
		return;
	if (!fgets(line, LINE_BYTES, f))
		line[0] = '\0';
	fclose(f);
}

static long read_number(const char *root, const char *folder, const char *name, const char *file)
{
	char line[LINE_BYTES];

	read_line(root, folder, name, file, line);
	return strtol(line, NULL, 0);
}

/* The kernel applies the larger of the global and the interface's value. */
static long arp_setting(const char *root, const char *name, const char *setting)
{
	long all = read_number(root, "proc/sys/net/ipv4/conf", "all", setting);
	long own = read_number(root, "proc/sys/net/ipv4/conf", name, setting);

	return MAX(all, own);
}

static bool answers_arp(const char *root, const char *name)
{
	return read_number(root, "sys/class/net", name, "type") == ARPHRD_INFINIBAND &&
	       (read_number(root, "sys/class/net", name, "flags") & (IFF_UP | IFF_SLAVE)) == IFF_UP;
}

static unsigned list_interfaces(const char *root, struct interface *found)
{
	char path[PATH_MAX];
	struct dirent *entry;
	unsigned count = 0;
	DIR *dir;

	snprintf(path, sizeof(path), "%s/sys/class/net", root);
	dir = opendir(path);
	if (!dir)
		return 0;
	while (count < INTERFACES_MAX && (entry = readdir(dir))) {
		size_t bytes = strlen(entry->d_name) + 1;

		if (bytes > IF_NAMESIZE || !answers_arp(root, entry->d_name))
			continue;
		memcpy(found[count].name, entry->d_name, bytes);
		read_line(root, "sys/class/net", entry->d_name, "broadcast",
			  found[count].broadcast);
		count++;
	}
	closedir(dir);
	return count;
}

static bool is_configured(const char *root, const char *name)
{
	long ignore = arp_setting(root, name, "arp_ignore");

	return (ignore == 1 || ignore == 2) && arp_setting(root, name, "arp_announce") == 2;
}

unsigned ash_ipoib_check(const char *root)
{
	struct interface found[INTERFACES_MAX];
	unsigned count = list_interfaces(root, found), wrong = 0;

	for (unsigned i = 0; i < count; i++) {
		unsigned other = 0;

		while (other < count &&
		       (other == i || strcmp(found[other].broadcast, found[i].broadcast) != 0))
			other++;
		if (other == count || is_configured(root, found[i].name))
			continue;
		ash_log(ASH_LOG_WARN,
			"event=ipoib_arp_settings interface=%s other=%s note=\"if both are on one "
			"fabric, RDMA connections fail intermittently; run: sysctl "
			"net.ipv4.conf.all.arp_ignore=1 net.ipv4.conf.all.arp_announce=2\"",
			found[i].name, found[other].name);
		wrong++;
	}
	return wrong;
}
