// A server that connects to its test, whose port is its argument, and misbehaves in the way that the test names.
#include <arpa/inet.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

int counter;

static void *count(void *unused) {
    counter++;
    return unused;
}

static void segfault(int unused) { *(volatile int *)8 = unused; }

static void give_up(int unused) {
    (void)unused;
    abort();
}

static void fail(int unused) {
    (void)unused;
    _exit(3);
}

int main(int arguments, char **values) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    address.sin_port = htons(atoi(values[arguments - 1]));
    int test = socket(AF_INET, SOCK_STREAM, 0);
    char way = 0;
    puts("ready");
    fflush(stdout);
    if (connect(test, (struct sockaddr *)&address, sizeof address) == 0 && read(test, &way, 1) != 1) way = 0;
    pthread_t thread;
    siginfo_t status;
    char *volatile memory = malloc(8);
    switch (way) {
    case 'c': segfault(0); break;
    case '0': _exit(0);
    case 'a': signal(SIGTERM, give_up); break;
    case 's': signal(SIGTERM, segfault); break;
    case 'x': signal(SIGTERM, fail); break;
    case 'u': free(memory); return memory[0];
    case 'r':
        pthread_create(&thread, NULL, count, NULL);
        // Nothing synchronizes this read with the write of the thread.
        while (*(volatile int *)&counter == 0) usleep(1000);
        pthread_join(thread, NULL);
        break;
    case 'z':
        if (fork() == 0) segfault(0);
        // The status of the child stays unread.
        waitid(P_ALL, 0, &status, WEXITED | WNOWAIT);
        break;
    case 'w':
        if (system("sh -c 'kill -SEGV $$'; true") != 0) return 1;
        break;
    }
    if (way != 0 && write(test, &way, 1) != 1) return 1;
    for (;;) pause();
}
