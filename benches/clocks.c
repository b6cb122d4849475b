// For each line of input, prints the nanoseconds that each operation of clocks.rs takes.
#include <pthread.h>
#include <semaphore.h>
#include <spawn.h>
#include <stdio.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

static sem_t ping, pong;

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
    for (int i = 0; i < 200; i++) sem_timedwait(&ping, &(struct timespec){time(NULL) + 60, 0}), sem_post(&pong);
    return unused;
}

// With an argument, it only waits.
int main(int count, char **arguments) {
    struct timespec now;
    pthread_t thread;
    sem_init(&ping, 0, 0), sem_init(&pong, 0, 0);
    if (count > 1 && arguments[1]) sem_timedwait(&ping, &(struct timespec){time(NULL) + 600, 0});
    while (getchar() == '\n') {
        MEASURE(1000000, clock_gettime(CLOCK_REALTIME, &now));
        MEASURE(1000000, clock_gettime(CLOCK_MONOTONIC, &now));
        MEASURE(1000, syscall(SYS_clock_gettime, CLOCK_REALTIME, &now));
        pthread_create(&thread, NULL, return_posts, NULL);
        MEASURE(200, (sem_post(&ping), sem_wait(&pong)));
        pthread_join(thread, NULL);
        MEASURE(20, (posix_spawn(NULL, "/bin/true", NULL, NULL, (char *[]){"true", NULL}, NULL), wait(NULL)));
        fflush(stdout);
    }
}
