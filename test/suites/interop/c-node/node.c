/*
 * A server that runs the unchanged C library, for comparison with dqlited:
 *
 *     node ID HOST:PORT DIRECTORY [threshold=N] [trailing=N] [latency=MS] [domain=N]
 *
 * threshold and trailing: the parameters of dqlite_node_set_snapshot_params, in entries
 * latency:                the parameter of dqlite_node_set_network_latency_ms
 * domain:                 the parameter of dqlite_node_set_failure_domain
 *
 * It prints "ready" when it accepts clients, and exits with 0 after SIGTERM. `node --version` prints the library's version.
 */
#include <arpa/inet.h>
#include <dqlite.h>
#include <netinet/tcp.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Connects to another server with TCP_NODELAY, which the library does not set. */
static int dial(void *unused, const char *address, int *descriptor)
{
	(void)unused;
	char host[64] = "";
	int port = 0, on = 1;
	struct sockaddr_in to = {.sin_family = AF_INET};
	if (sscanf(address, "%63[^:]:%d", host, &port) != 2) return 1;
	if (inet_pton(AF_INET, host, &to.sin_addr) != 1) return 1;
	to.sin_port = htons((unsigned short)port);
	int s = socket(AF_INET, SOCK_STREAM, 0);
	if (s < 0) return 1;
	if (connect(s, (struct sockaddr *)&to, sizeof to) != 0) {
		close(s);
		return 1;
	}
	setsockopt(s, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
	*descriptor = s;
	return 0;
}

static int failed(const char *step, int code, dqlite_node *node)
{
	fprintf(stderr, "%s: %d %s\n", step, code, node ? dqlite_node_errmsg(node) : "");
	return 1;
}

int main(int argc, char **argv)
{
	unsigned threshold = 0, trailing = 0, latency = 0, domain = 0;
	if (argc == 2 && strcmp(argv[1], "--version") == 0) {
		int version = dqlite_version_number();
		printf("%d.%d.%d\n", version / 10000, version / 100 % 100, version % 100);
		return 0;
	}
	if (argc < 4) return 2;
	for (int i = 4; i < argc; i++) {
		if (sscanf(argv[i], "threshold=%u", &threshold) == 1) continue;
		if (sscanf(argv[i], "trailing=%u", &trailing) == 1) continue;
		if (sscanf(argv[i], "latency=%u", &latency) == 1) continue;
		if (sscanf(argv[i], "domain=%u", &domain) == 1) continue;
		return 2;
	}
	sigset_t stop;
	sigemptyset(&stop);
	sigaddset(&stop, SIGTERM);
	/* The threads of the library inherit this mask, so it must be set before they start. */
	pthread_sigmask(SIG_BLOCK, &stop, NULL);
	signal(SIGPIPE, SIG_IGN);

	dqlite_node *node = NULL;
	int code = dqlite_node_create(strtoull(argv[1], NULL, 10), argv[2], argv[3], &node);
	if (code) return failed("create", code, node);
	if ((code = dqlite_node_set_connect_func(node, dial, NULL))) return failed("connect function", code, node);
	if ((code = dqlite_node_set_bind_address(node, argv[2]))) return failed("bind", code, node);
	if (latency && (code = dqlite_node_set_network_latency_ms(node, latency))) return failed("latency", code, node);
	if (domain && (code = dqlite_node_set_failure_domain(node, domain))) return failed("failure domain", code, node);
	if (threshold && (code = dqlite_node_set_snapshot_params(node, threshold, trailing)))
		return failed("snapshot parameters", code, node);
	if ((code = dqlite_node_start(node))) return failed("start", code, node);
	puts("ready");
	fflush(stdout);

	int signal_number;
	sigwait(&stop, &signal_number);
	if ((code = dqlite_node_stop(node))) return failed("stop", code, node);
	dqlite_node_destroy(node);
	return 0;
}
