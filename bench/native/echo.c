/*
 * A minimal server, used as a baseline: echo PORT [FILE]
 *
 * Echoes whatever its single client sends. If FILE is given, it first writes 4 KiB durably to that
 * file. Any delay is caused by the machine, because the program waits only for a CPU or the disk.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <signal.h>
#include <unistd.h>

static void must(int works, const char *what)
{
	if (works) return;
	perror(what);
	exit(1);
}

enum { page = 4096, pages = 1024 };

/* Opens a preallocated file, like a log segment, so that writes change no metadata. */
static int prepare(const char *path)
{
	static char zeros[page] __attribute__((aligned(page)));
	int file = open(path, O_RDWR | O_CREAT | O_DIRECT, 0600);
	must(file >= 0, path);
	for (int i = 0; i < pages; i++) must(pwrite(file, zeros, page, (off_t)i * page) == page, path);
	must(fsync(file) == 0, path);
	close(file);
	file = open(path, O_WRONLY | O_DIRECT | O_DSYNC);
	must(file >= 0, path);
	return file;
}

int main(int count, char **arguments)
{
	must(count == 2 || count == 3, "usage: echo PORT [FILE]");
	int file = count == 3 ? prepare(arguments[2]) : -1;
	prctl(PR_SET_PDEATHSIG, SIGTERM);
	struct sockaddr_in address = { .sin_family = AF_INET, .sin_port = htons(atoi(arguments[1])) };
	address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
	int on = 1, listener = socket(AF_INET, SOCK_STREAM, 0);
	setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
	must(bind(listener, (struct sockaddr *)&address, sizeof address) == 0, "bind");
	must(listen(listener, 1) == 0, "listen");
	puts("ready");
	fflush(stdout);
	int client = accept(listener, NULL, NULL);
	must(client >= 0, "accept");
	setsockopt(client, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
	static char bytes[page] __attribute__((aligned(page)));
	ssize_t size;
	for (int i = 0; (size = read(client, bytes, page)) > 0; i++) {
		if (file >= 0) must(pwrite(file, bytes, page, (off_t)(i % pages) * page) == page, "pwrite");
		must(write(client, bytes, size) == size, "write");
	}
	return 0;
}
