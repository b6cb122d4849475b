// For each line of input, prints the nanoseconds that each operation of clocks.rs takes.
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

static sem_t ping, pong;
static double woken;

static double nanos(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1e9 + now.tv_nsec;
}

#define MEASURE(count, operation)                      \
    do {                                               \
        double begun = nanos();                        \
        for (int i = 0; i < (count); i++) (operation); \
        printf("%f\n", (nanos() - begun) / (count));   \
    } while (0)

static void *return_posts(void *unused) {
    while (!sem_timedwait(&ping, &(struct timespec){time(NULL) + 86400, 0})) woken = nanos(), sem_post(&pong);
    return unused;
}

static int compare(const void *one, const void *other) { return *(const double *)one - *(const double *)other; }

static void measure_wake_ups(void) {
    double delays[21];
    for (int i = 0; i < 21; i++) {
        usleep(2000);
        double posted = nanos();
        sem_post(&ping), sem_wait(&pong), delays[i] = woken - posted;
    }
    qsort(delays, 21, sizeof *delays, compare), printf("%f\n", delays[10]);
}

// The argument is the number of waiting threads.
int main(int count, char **arguments) {
    struct timespec now;
    pthread_t thread;
    sem_init(&ping, 0, 0), sem_init(&pong, 0, 0);
    for (int left = count > 1 ? atoi(arguments[1]) : 1; left; left--) pthread_create(&thread, NULL, return_posts, NULL);
    while (getchar() == '\n') {
        MEASURE(1000000, clock_gettime(CLOCK_REALTIME, &now));
        MEASURE(1000000, clock_gettime(CLOCK_MONOTONIC, &now));
        MEASURE(1000, syscall(SYS_clock_gettime, CLOCK_REALTIME, &now));
        measure_wake_ups();
        MEASURE(200, (sem_post(&ping), sem_wait(&pong)));
        MEASURE(1000, poll(&(struct pollfd){1, POLLOUT, 0}, 1, 1000));
        MEASURE(20, (posix_spawn(NULL, "/bin/true", NULL, NULL, (char *[]){"true", NULL}, NULL), wait(NULL)));
        fflush(stdout);
    }
}
