// SPDX-License-Identifier: MIT
/* Helpers of the host checks. */
#include <stdarg.h>
#include <string.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "cli/host/host.h"

struct host_result host_result(enum host_state state, const char *remedy, const char *detail, ...)
{
	struct host_result result = {.state = state};
	va_list args;

	va_start(args, detail);
	vsnprintf(result.detail, sizeof(result.detail), detail, args);
	va_end(args);
	snprintf(result.remedy, sizeof(result.remedy), "%s", remedy ? remedy : "");
	return result;
}

enum host_family host_family(void)
{
	struct utsname system;

	if (access("/etc/debian_version", F_OK))
		return access("/etc/redhat-release", F_OK) ? HOST_OTHER : HOST_RED_HAT;
	return !uname(&system) && strstr(system.release, "-pve") ? HOST_PROXMOX : HOST_DEBIAN;
}

size_t host_read(const char *path, char *ret_text, size_t room)
{
	FILE *file = fopen(path, "re");
	size_t bytes = file ? fread(ret_text, 1, room - 1, file) : 0;

	if (file)
		fclose(file);
	ret_text[bytes] = '\0';
	return bytes;
}
