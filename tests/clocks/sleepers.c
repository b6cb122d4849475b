// For each line of input, begins a wait of an hour of each kind. See sleepers.rs.
#define _GNU_SOURCE
#include <errno.h>
#include <linux/futex.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdio.h>
#include <sys/epoll.h>
#include <sys/select.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <sys/wait.h>
#include <unistd.h>

// A pause makes the kinds from RESUMABLE on fail with EINTR, with or without a clock.
enum { HOUR = 3600, RESUMABLE = 18, KINDS = 21 };
static pthread_barrier_t begun;
static int silent[2];

static void on_signal(int number) { (void)number; }

static int read_timer(clockid_t clock, int flags, struct timespec time) {
    long ticks, timer = timerfd_create(clock, 0);
    return timerfd_settime(timer, flags, &(struct itimerspec){.it_value = time}, NULL) || read(timer, &ticks, 8) != 8;
}

// Returns 0 if the wait has ended with the result of its time-out.
static int wait_an_hour(long kind, struct timespec steady, struct timespec wall) {
    struct timespec hour = {HOUR, 0};
    struct pollfd polled = {silent[0], POLLIN, POLLIN};
    struct epoll_event event;
    int word = 0;
    fd_set set;
    sem_t semaphore;
    sigset_t none;
    FD_ZERO(&set);
    FD_SET(silent[0], &set), sem_init(&semaphore, 0, 0), sigemptyset(&none);
    switch (kind) {
    case 0: return sleep(HOUR);
    case 1: return nanosleep(&hour, NULL);
    case 2: return syscall(SYS_nanosleep, &hour, &wall);
    case 3: return clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &steady, NULL);
    case 4: return clock_nanosleep(CLOCK_REALTIME, TIMER_ABSTIME, &wall, NULL);
    case 5: return poll(&polled, 1, HOUR * 1000) || polled.revents;
    case 6: return ppoll(&polled, 1, &hour, &none) || polled.revents;
    case 7: return pselect(silent[0] + 1, &set, NULL, NULL, &hour, &none) || FD_ISSET(silent[0], &set);
    case 8: return syscall(SYS_select, 0, NULL, NULL, NULL, &(struct timeval){0, HOUR * 1000000L});
    case 9: return !sem_timedwait(&semaphore, &wall) || errno != ETIMEDOUT;
    case 10: return !sem_clockwait(&semaphore, CLOCK_MONOTONIC, &steady) || errno != ETIMEDOUT;
    case 11: return !syscall(SYS_futex, &word, FUTEX_WAIT, 0, &hour) || errno != ETIMEDOUT;
    case 12: return read_timer(CLOCK_MONOTONIC, 0, hour);
    case 13: return read_timer(CLOCK_MONOTONIC, TFD_TIMER_ABSTIME, steady);
    case 14: return read_timer(CLOCK_REALTIME, 0, hour);
    case 15: return read_timer(CLOCK_REALTIME, TFD_TIMER_ABSTIME, wall);
    case 16: return clock_nanosleep(CLOCK_BOOTTIME, 0, &hour, NULL);
    case 17:
        if (!fork()) _exit(sleep(HOUR));
        return wait(&word) < 0 || word;
    case 18: return epoll_wait(epoll_create1(0), &event, 1, HOUR * 1000);
    case 19: return syscall(SYS_epoll_pwait2, epoll_create1(0), &event, 1, &hour, NULL, 0);
    default: return sigtimedwait(&none, NULL, &hour) != -1 || errno != EAGAIN;
    }
}

static void *report(void *kind) {
    struct timespec steady, wall, end;
    clock_gettime(CLOCK_MONOTONIC, &steady), clock_gettime(CLOCK_REALTIME, &wall);
    steady.tv_sec += HOUR, wall.tv_sec += HOUR;
    pthread_barrier_wait(&begun);
    int is_wrong = wait_an_hour((long)kind, steady, wall);
    syscall(SYS_clock_gettime, CLOCK_MONOTONIC, &end);
    printf("= %ld %ld\n", (long)kind, is_wrong ? -1 : end.tv_sec - steady.tv_sec + HOUR);
    return NULL;
}

int main(void) {
    setlinebuf(stdout);
    if (pipe(silent)) return 1;
    for (char line[64]; fgets(line, sizeof line, stdin);) {
        pthread_t thread;
        long kinds = line[0] == 'r' ? RESUMABLE : KINDS;
        if (line[0] == 't') sigaction(SIGUSR1, &(struct sigaction){.sa_handler = on_signal}, NULL);
        pthread_barrier_init(&begun, NULL, kinds + 1);
        for (long kind = 0; kind < kinds; kind++) pthread_create(&thread, NULL, report, (void *)kind);
        pthread_barrier_wait(&begun);
        printf("= %ld\n", kinds);
    }
}
