// Answers each line of its input with a line that begins with "= ".
#define _GNU_SOURCE
#include <errno.h>
#include <linux/futex.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

static char command[32], **arguments;
static sem_t ping, pong;
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t condition = PTHREAD_COND_INITIALIZER;

static int is(const char *name) { return !strcmp(command, name); }
static void on_signal(int number) { (void)number; }

static long millis(clockid_t clock) {
    struct timespec now;
    clock_gettime(clock, &now);
    return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static struct timespec at(long millis) { return (struct timespec){millis / 1000, millis % 1000 * 1000000}; }

static void tell_time(void) {
    long before = millis(CLOCK_MONOTONIC);
    usleep(20000);
    printf("= %ld %ld\n", millis(CLOCK_REALTIME), millis(CLOCK_MONOTONIC) - before);
}

static void tell_seconds(void) {
    struct timespec direct[3];
    struct timeval micros[2];
    clockid_t clocks[] = {CLOCK_REALTIME, CLOCK_REALTIME_COARSE, CLOCK_TAI};
    gettimeofday(&micros[0], NULL);
    syscall(SYS_gettimeofday, &micros[1], NULL);
    printf("= %ld %ld %ld %ld", time(NULL), syscall(SYS_time, NULL), micros[0].tv_sec, micros[1].tv_sec);
    for (int i = 0; i < 3; i++) {
        syscall(SYS_clock_gettime, clocks[i], &direct[i]);
        printf(" %ld %ld", direct[i].tv_sec, millis(clocks[i]) / 1000);
    }
    puts("");
}

static void *execute(void *unused) {
    execve("/nonexistent", arguments, NULL);
    execve(arguments[0], (char *[]){arguments[0], "tell", NULL}, NULL);
    return unused;
}

static void *return_posts(void *deadline) {
    while (!sem_timedwait(&ping, deadline)) sem_post(&pong);
    return NULL;
}

// Returns an error number.
static int wait_until(struct timespec deadline) {
    static int word;
    if (is("condition")) return pthread_cond_timedwait(&condition, &mutex, &deadline);
    if (is("mutex")) return pthread_mutex_timedlock(&mutex, &deadline);
    if (is("semaphore")) return sem_timedwait(&pong, &deadline) ? errno : 0;
    if (is("sleep")) return clock_nanosleep(CLOCK_REALTIME, TIMER_ABSTIME, &deadline, NULL) ?: ETIMEDOUT;
    if (is("futex")) {
        while (!syscall(SYS_futex, &word, FUTEX_WAIT_BITSET | FUTEX_CLOCK_REALTIME, 0, &deadline, NULL, ~0)) {}
        return errno;
    }
    long ticks, timer = timerfd_create(CLOCK_REALTIME, 0);
    int flags = TFD_TIMER_ABSTIME | (is("timerfd") ? 0 : TFD_TIMER_CANCEL_ON_SET), poller = epoll_create1(0);
    if (timerfd_settime(timer, flags, &(struct itimerspec){.it_value = deadline}, NULL)) return errno;
    struct epoll_event event = {.events = EPOLLIN};
    epoll_ctl(poller, EPOLL_CTL_ADD, timer, &event);
    if (is("cancellable_epoll") && epoll_wait(poller, &event, 1, 7200000) != 1) return -1;
    int result = read(timer, &ticks, sizeof ticks) < 0 ? errno : ETIMEDOUT;
    close(timer), close(poller);
    return result;
}

int main(int count, char **given) {
    arguments = given;
    setlinebuf(stdout);
    sem_init(&ping, 0, 0), sem_init(&pong, 0, 0), pthread_mutex_lock(&mutex);
    if (count > 1) tell_time();
    for (char line[64]; fgets(line, sizeof line, stdin);) {
        long number = 0;
        pthread_t thread;
        sscanf(line, "%31s %ld", command, &number);
        if (is("time")) tell_time();
        else if (is("seconds")) tell_seconds();
        else if (is("exec")) execute(NULL);
        else if (is("exec_in_thread")) pthread_create(&thread, NULL, execute, NULL), pthread_join(thread, NULL);
        else if (is("handle")) printf("= %d\n", sigaction(SIGUSR1, &(struct sigaction){.sa_handler = on_signal}, NULL));
        else if (is("alarm")) printf("= %u\n", alarm(number));
        else if (is("io_uring")) printf("= %ld\n", syscall(SYS_io_uring_setup, 1, (char[120]){0}));
        else if (is("hide")) printf("= %d\n", prctl(PR_SET_DUMPABLE, 0));
        // The time is invalid, so the kernel would not set it either.
        else if (is("set")) printf("= %d\n", syscall(SYS_clock_settime, CLOCK_REALTIME, &(struct timespec){0, -1}) ? errno : 0);
        else if (is("fork")) {
            if (fork()) return wait(NULL) < 0;
            prctl(PR_SET_PDEATHSIG, SIGKILL), tell_time();
        } else if (is("debug")) {
            pid_t child = fork();
            if (!child) ptrace(PTRACE_TRACEME, 0, 0, 0), execl("/bin/true", "true", NULL);
            wait(NULL), kill(child, SIGKILL), wait(NULL), puts("= 0");
        } else if (is("interval")) {
            static int timer;
            long ticks = 0;
            if (number) timer = timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK), ticks = dup(timer) < 0;
            if (number) timerfd_settime(timer, 0, &(struct itimerspec){at(number), at(number)}, NULL);
            printf("= %ld\n", read(timer, &ticks, sizeof ticks) < 0 ? 0 : ticks);
        } else if (is("posix_timer")) {
            timer_t timer;
            timer_create(number, &(struct sigevent){.sigev_notify = SIGEV_NONE}, &timer);
            printf("= %d\n", timer_settime(timer, TIMER_ABSTIME, &(struct itimerspec){.it_value = at(1)}, NULL));
        } else if (is("relative_posix_timer")) {
            timer_t timer;
            timer_create(CLOCK_MONOTONIC, &(struct sigevent){.sigev_notify = SIGEV_NONE}, &timer);
            printf("= %d\n", timer_settime(timer, 0, &(struct itimerspec){.it_value = at(number)}, NULL));
        } else if (is("posts")) {
            static struct timespec deadline;
            deadline = at(millis(CLOCK_REALTIME) + 600000);
            pthread_create(&thread, NULL, return_posts, &deadline);
            while (number && !sem_post(&ping) && !sem_timedwait(&pong, &deadline)) number--;
            printf("= %ld\n", number);
        } else {
            // A wait for so many milliseconds. The answer has its result, and by how much it has passed its deadline.
            long deadline = millis(CLOCK_REALTIME) + number;
            puts("waiting");
            int result = wait_until(number < 0 ? (struct timespec){1, -1} : at(deadline));
            printf("= %d %ld\n", result, millis(CLOCK_REALTIME) - deadline);
        }
    }
}
