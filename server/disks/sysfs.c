// SPDX-License-Identifier: MIT
/* What sysfs and /dev say about a disk: identity, transport, size and stable name. */
#include <glob.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/disk_serial.h"
#include "common/base/hash.h"
#include "common/io/disk/identity.h"
#include "sds/core/store/store.h"
#include "server/disks/disks_int.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

void disk_refuse(struct found_disk *d, const char *reason, const char *fmt, ...)
{
	va_list ap;

	if (d->reason)
		return;
	d->reason = reason;
	va_start(ap, fmt);
	vsnprintf(d->detail, sizeof(d->detail), fmt, ap);
	va_end(ap);
}

bool disk_is(const struct found_disk *d, const struct stat *st)
{
	if (S_ISBLK(d->st.st_mode))
		return S_ISBLK(st->st_mode) && st->st_rdev == d->st.st_rdev;
	return d->st.st_mode && st->st_dev == d->st.st_dev && st->st_ino == d->st.st_ino;
}

const char *disk_attribute(const char *dir, const char *name, char *text, size_t room)
{
	char path[PATH_MAX];
	FILE *f = snprintf(path, sizeof(path), "%s/%s", dir, name) < PATH_MAX ? fopen(path, "re")
									      : NULL;

	if (!f || !fgets(text, (int)room, f))
		*text = '\0';
	if (f)
		fclose(f);
	text[strcspn(text, "\n")] = '\0';
	return text;
}

static uint64_t number(const struct found_disk *d, const char *name)
{
	char text[32];

	return strtoull(disk_attribute(d->sysfs, name, text, sizeof(text)), NULL, 10);
}

static void set_transport(struct found_disk *d, const char *transport, bool local)
{
	snprintf(d->transport, sizeof(d->transport), "%.23s", transport);
	d->local = local;
}

/* With native multipathing, "device" is the subsystem, which has several controllers. */
static void find_nvme_transport(struct found_disk *d)
{
	char pattern[PATH_MAX + 32], text[16], fabric[24];
	glob_t found;

	snprintf(pattern, sizeof(pattern), "%s/device/{,nvme*/}transport", d->sysfs);
	if (glob(pattern, GLOB_BRACE, NULL, &found))
		return;
	set_transport(d, "nvme", true);
	for (size_t i = 0; i < found.gl_pathc; i++) {
		disk_attribute("", found.gl_pathv[i], text, sizeof(text));
		snprintf(fabric, sizeof(fabric), "nvme-%s", text);
		if (strcmp(text, "pcie") != 0)
			set_transport(d, fabric, false);
	}
	globfree(&found);
}

/* SAN drivers that the device's path does not reveal. */
static void check_scsi_driver(struct found_disk *d, const char *path)
{
	static const char *const remote[] = {"ib_srp", "tcm_loopback", "scsi_debug"};
	const char *host = strstr(path, "/host");
	char dir[PATH_MAX], driver[24];

	if (!host)
		return;
	snprintf(dir, sizeof(dir), "%s/sys/class/scsi_host%.*s", d->tree,
		 (int)strcspn(host + 1, "/") + 1, host);
	disk_attribute(dir, "proc_name", driver, sizeof(driver));
	for (size_t i = 0; i < COUNT(remote); i++)
		if (!strcmp(driver, remote[i]))
			set_transport(d, driver, false);
}

static void find_transport(struct found_disk *d)
{
	/* The first match counts. */
	static const struct {
		const char *part, *transport;
		bool local;
	} buses[] = {
		{"/usb", "usb", false},	  {"/session", "iscsi", false},
		{"/rport-", "fc", false}, {"/end_device-", "sas", true},
		{"/ata", "sata", true},	  {"/virtio", "virtio", true},
		{"/vbd-", "xen", true},	  {"/target", "scsi", true},
	};
	ash_auto_free char *real = realpath(d->sysfs, NULL);
	const char *path = real ? strstr(real, "/sys/devices/") : NULL;

	/* Of an unknown driver, its name: loop, nbd, ashlar. */
	snprintf(d->transport, sizeof(d->transport), "%.*s", (int)strcspn(d->name, "0123456789"),
		 d->name);
	if (!path || strstr(path, "/virtual/block/"))
		return;
	for (size_t i = 0; i < COUNT(buses); i++) {
		if (strstr(path, buses[i].part)) {
			set_transport(d, buses[i].transport, buses[i].local);
			break;
		}
	}
	if (strncmp(d->name, "nvme", 4) != 0)
		check_scsi_driver(d, path);
	else
		find_nvme_transport(d);
}

/* Prefers a name with @text. Without a serial number, the slot will do. Return: whether it found
 * one. */
static bool find_link(struct found_disk *d, const char *text)
{
	char pattern[PATH_MAX];
	struct stat st;
	glob_t found;

	snprintf(pattern, sizeof(pattern), "%s/dev/disk/%s/*", d->tree,
		 *d->serial ? "by-id" : "{by-id,by-path}");
	if (glob(pattern, GLOB_BRACE, NULL, &found))
		return false;
	for (size_t i = 0; i < found.gl_pathc; i++) {
		const char *link = found.gl_pathv[i];

		if (stat(link, &st) || !disk_is(d, &st))
			continue;
		if (!*d->link || (!strstr(d->link, text) && strstr(link, text)))
			snprintf(d->link, sizeof(d->link), "%s", link);
	}
	globfree(&found);
	return strstr(d->link, text);
}

void disks_find_aliases(const struct found_disk *disks, size_t count, Pb__Disk **messages)
{
	char pattern[PATH_MAX];
	struct stat st;
	glob_t found;

	if (!count)
		return;
	snprintf(pattern, sizeof(pattern), "%s/dev/disk/by-{id,path}/*", disks->tree);
	if (glob(pattern, GLOB_BRACE, NULL, &found))
		return;
	for (size_t i = 0; i < found.gl_pathc; i++) {
		if (stat(found.gl_pathv[i], &st))
			continue;
		for (size_t k = 0; k < count; k++) {
			Pb__Disk *m = messages[k];

			if (!disk_is(&disks[k], &st) || !strcmp(m->path, found.gl_pathv[i]))
				continue;
			m->aliases = ash_xrealloc(m->aliases, (m->n_aliases + 1) * sizeof(char *));
			m->aliases[m->n_aliases++] = ash_xstrdup(found.gl_pathv[i]);
		}
	}
	globfree(&found);
}

/* udev's names have it without its type, as in "naa." or "eui.". */
static void read_wwid(struct found_disk *d)
{
	char text[sizeof(d->wwid)];
	const char *dot;

	if (!*disk_attribute(d->sysfs, "wwid", text, sizeof(text)))
		disk_attribute(d->sysfs, "device/wwid", text, sizeof(text));
	dot = strchr(text, '.');
	snprintf(d->wwid, sizeof(d->wwid), "%s", dot ? dot + 1 : "");
}

void disk_name_by_wwid(struct found_disk *d)
{
	size_t length = strlen(d->serial);

	if (length + ASH_SIBLING_BYTES >= sizeof(d->serial))
		return;
	snprintf(d->serial + length, sizeof(d->serial) - length, ASH_SIBLING_FORMAT,
		 (uint32_t)ash_hash64(d->wwid, strlen(d->wwid)));
	/* A name with the serial number may lead to a sibling after a reboot. */
	if (*d->link && !find_link(d, d->wwid))
		*d->link = '\0';
}

/* Devices that are built on disks appear as the holders of those. */
static bool is_disk(const struct found_disk *d)
{
	static const char *const others[] = {"dm-", "md", "ram", "zram", "sr", "fd", "bcache"};

	for (size_t i = 0; i < COUNT(others); i++)
		if (!strncmp(d->name, others[i], strlen(others[i])))
			return false;
	return d->bytes && !number(d, "hidden");
}

static void check_usable(struct found_disk *d)
{
	char zoned[16];

	if (!d->local)
		disk_refuse(d, "transport", "not a local disk: %s", d->transport);
	/* A hot-swap bay sets the flag too. Unlike a card reader, it is on SATA or SAS. */
	if (number(d, "removable") && strcmp(d->transport, "sata") != 0 &&
	    strcmp(d->transport, "sas") != 0)
		disk_refuse(d, "removable", "removable medium");
	if (number(d, "ro"))
		disk_refuse(d, "read-only", "read-only");
	if (!strcmp(disk_attribute(d->sysfs, "queue/zoned", zoned, sizeof(zoned)), "host-managed"))
		disk_refuse(d, "zoned", "host-managed zoned disk");
	if (d->bytes < SDS_DEVICE_MIN_BYTES)
		disk_refuse(d, "too-small", "smaller than %llu MiB", SDS_DEVICE_MIN_BYTES >> 20);
}

bool disk_describe(struct found_disk *d)
{
	struct ash_disk identity = {0};

	snprintf(d->sysfs, sizeof(d->sysfs), "%s/sys/block/%s", d->tree, d->name);
	snprintf(d->node, sizeof(d->node), "%s/dev/%s", d->tree, d->name);
	d->bytes = number(d, "size") * 512;
	if (!is_disk(d))
		return false;
	d->rotational = number(d, "queue/rotational");
	ash_disk_read_identity(d->sysfs, &identity);
	memcpy(d->serial, identity.serial, sizeof(d->serial));
	memcpy(d->model, identity.model, sizeof(d->model));
	read_wwid(d);
	find_transport(d);
	check_usable(d);
	if (stat(d->node, &d->st) ||
	    !(S_ISBLK(d->st.st_mode) || (*d->tree && S_ISREG(d->st.st_mode)))) {
		d->st.st_mode = 0;
		disk_refuse(d, "unreadable", "has no device file");
	} else if (d->local) {
		find_link(d, d->serial); /* which is printed on the disk */
	}
	return true;
}
