/*
 * A file system with a slow fsync: slow-disk MOUNTPOINT FILE MICROSECONDS
 *
 * Mounts a FUSE file system with a single file, "disk", that is backed by FILE. Only fsync is
 * delayed, so a loop device on this file behaves like a disk with a slow flush. The program prints
 * "ready" once the file system is mounted, and exits when it is unmounted.
 */
#include "fuse-disk.h"
#include <sys/mount.h>
#include <time.h>

static struct timespec delay;

static int before_write(const char *data, size_t size, off_t offset)
{
	(void)data, (void)size, (void)offset;
	return 0;
}

static int flush(void)
{
	nanosleep(&delay, NULL);
	return fdatasync(disk) < 0 ? errno : 0;
}

int main(int argc, char **argv)
{
	char options[128];
	if (argc != 4) return 2;
	long microseconds = atol(argv[3]);
	delay = (struct timespec){microseconds / 1000000, microseconds % 1000000 * 1000};
	if ((disk = open(argv[2], O_RDWR)) < 0) return perror(argv[2]), 1;
	if ((kernel = open("/dev/fuse", O_RDWR)) < 0) return perror("/dev/fuse"), 1;
	snprintf(options, sizeof options, "fd=%d,rootmode=40000,user_id=%u,group_id=%u", kernel, getuid(), getgid());
	if (mount("slow-disk", argv[1], "fuse", MS_NOSUID | MS_NODEV, options) < 0) return perror("mount"), 1;
	puts("ready");
	fflush(stdout);
	return serve_until_unmounted();
}
