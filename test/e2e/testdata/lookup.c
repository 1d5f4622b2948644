/* The C twin of ../lookup: the same arguments and lines, with the C library's resolver. */
#include <netdb.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

static long now_ms(void) {
	struct timespec t;
	clock_gettime(CLOCK_MONOTONIC, &t);
	return t.tv_sec * 1000 + t.tv_nsec / 1000000;
}

int main(int argc, char **argv) {
	FILE *log = argc == 4 ? fopen(argv[2], "a") : NULL;
	if (!log)
		return 2;
	signal(SIGTERM, _exit); /* process 1 ignores it otherwise, and holds up its host's reboot for 90 s */
	long every_ms = 1000 / atoi(argv[3]);
	for (;;) {
		struct addrinfo hints = {.ai_socktype = SOCK_STREAM}, *found;
		long began = now_ms();
		int failure = getaddrinfo(argv[1], NULL, &hints, &found);
		long took = now_ms() - began;
		fprintf(log, "%ld %ld %s\n", (long)time(NULL), took, failure ? gai_strerror(failure) : "ok");
		fflush(log);
		if (!failure)
			freeaddrinfo(found);
		if (took < every_ms)
			usleep((every_ms - took) * 1000);
	}
}
