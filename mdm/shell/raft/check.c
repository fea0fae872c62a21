// SPDX-License-Identifier: MIT
/* Damage that libraft does not see when it reads a log. */
#include <dirent.h>
#include <endian.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/clean.h"
#include "common/base/crc.h"
#include "mdm/shell/raft/raft_int.h"

/* ------------------------------------------------------------ snapshots */

/* libraft unpacks one until its end mark comes. In a file that was cut off, or whose blocks have
 * other lengths than they say, it looks for that for ever.
 *
 * The frame format of LZ4: magic number, flags, header, blocks with their lengths, end mark. */
#define LZ4_MAGIC 0x184D2204u
#define LZ4_HEAD 7u
#define LZ4_DICTIONARY 0x01u
#define LZ4_CONTENT_SUM 0x04u
#define LZ4_CONTENT_SIZE 0x08u
#define LZ4_BLOCK_SUM 0x10u
#define LZ4_PLAIN 0x80000000u

static bool read_at(int fd, uint64_t at, void *buf, size_t bytes)
{
	return pread(fd, buf, bytes, (off_t)at) == (ssize_t)bytes;
}

static bool is_whole(int fd)
{
	struct stat st;
	uint8_t flags;
	uint32_t word;
	uint64_t at;

	if (fstat(fd, &st) || !read_at(fd, 0, &word, sizeof(word)))
		return false;
	if (le32toh(word) != LZ4_MAGIC)
		return true; /* not packed: whoever reads it sees what it is */
	if (!read_at(fd, sizeof(word), &flags, 1))
		return false;
	at = LZ4_HEAD + (flags & LZ4_CONTENT_SIZE ? 8 : 0) + (flags & LZ4_DICTIONARY ? 4 : 0);
	while (read_at(fd, at, &word, sizeof(word))) {
		at += sizeof(word);
		if (!word)
			return at + (flags & LZ4_CONTENT_SUM ? 4 : 0) <= (uint64_t)st.st_size;
		at += (le32toh(word) & ~LZ4_PLAIN) + (flags & LZ4_BLOCK_SUM ? 4 : 0);
	}
	return false;
}

/* Named by term, index and time; the newest is the one that is read. @index 0: any. Return: its
 * index, or 0. */
static raft_index find_newest(DIR *dir, raft_index index, char *ret_name, size_t room)
{
	unsigned long long now[3], best[3] = {0};
	struct dirent *e;
	int end;

	while ((e = readdir(dir))) {
		end = 0;
		if (sscanf(e->d_name, "snapshot-%llu-%llu-%llu%n", &now[0], &now[1], &now[2],
			   &end) != 3 ||
		    e->d_name[end])
			continue; /* beside each there is one that ends with .meta */
		if (index && now[1] != index)
			continue;
		if (now[0] < best[0] || (now[0] == best[0] && now[1] < best[1]) ||
		    (now[0] == best[0] && now[1] == best[1] && now[2] < best[2]))
			continue;
		memcpy(best, now, sizeof(best));
		snprintf(ret_name, room, "%s", e->d_name);
	}
	return best[1];
}

raft_index raft_newest_snapshot(const char *dir)
{
	DIR *d = opendir(dir);
	raft_index index;
	char name[256];

	if (!d)
		return 0;
	index = find_newest(d, 0, name, sizeof(name));
	closedir(d);
	return index;
}

static bool snapshot_is_whole(const char *dir, char *ret_name, size_t room)
{
	DIR *d = opendir(dir);
	bool whole = true;

	if (d && find_newest(d, 0, ret_name, room)) {
		ash_auto_close int fd = openat(dirfd(d), ret_name, O_RDONLY | O_CLOEXEC);

		whole = fd < 0 || is_whole(fd); /* libraft says what hinders it to open it */
	}
	if (d)
		closedir(d);
	return whole;
}

uint32_t raft_snapshot_tag(const struct raft_snapshot *snapshot)
{
	const uint64_t indexes[] = {htole64(snapshot->index),
				    htole64(snapshot->configuration_index)};

	return ash_crc32c(indexes, sizeof(indexes));
}

/* 0: it has none. */
static uint32_t read_tag(DIR *dir, const char *name)
{
	ash_auto_close int fd = openat(dirfd(dir), name, O_RDONLY | O_CLOEXEC);
	uint32_t word;
	uint8_t flags;

	if (fd < 0 || !read_at(fd, 0, &word, sizeof(word)) || le32toh(word) != LZ4_MAGIC ||
	    !read_at(fd, sizeof(word), &flags, 1) || !(flags & LZ4_DICTIONARY) ||
	    !read_at(fd, LZ4_HEAD - 1 + (flags & LZ4_CONTENT_SIZE ? 8 : 0), &word, sizeof(word)))
		return 0;
	return le32toh(word);
}

bool raft_snapshot_matches(const char *dir, const struct raft_snapshot *snapshot)
{
	DIR *d = opendir(dir);
	uint32_t tag = 0;
	char name[256];

	if (d && find_newest(d, snapshot->index, name, sizeof(name)))
		tag = read_tag(d, name);
	if (d)
		closedir(d);
	return !tag || tag == raft_snapshot_tag(snapshot);
}

/* ------------------------------------------------------------ term and vote */

struct vote {
	uint64_t format, version, term, given_to; /* little-endian */
};

/* 0: there is none. */
static uint64_t version_of(const char *dir, const char *name)
{
	ash_auto_close int at = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	ash_auto_close int fd = openat(at, name, O_RDONLY | O_CLOEXEC);
	struct vote vote;

	return fd >= 0 && read_at(fd, 0, &vote, sizeof(vote)) ? le64toh(vote.version) : 0;
}

/* They are written in turn, odd versions to the first file. libraft takes the newer one that it
 * finds: without the newest it would give a vote that it has given already to somebody else. */
static bool vote_is_whole(const char *dir)
{
	uint64_t odd = version_of(dir, "metadata1"), even = version_of(dir, "metadata2");

	return (!odd && !even) || (odd % 2 && !(even % 2) && (odd == even + 1 || even == odd + 1));
}

bool raft_log_is_whole(const char *dir, char *ret_why, size_t room)
{
	char name[256];

	if (!vote_is_whole(dir)) {
		snprintf(ret_why, room, "metadata1 and metadata2 are inconsistent");
		return false;
	}
	if (!snapshot_is_whole(dir, name, sizeof(name))) {
		snprintf(ret_why, room, "%.60s is truncated", name);
		return false;
	}
	return true;
}
