// Answers each line of its input, a command and a number of seconds, with a line that begins with "= ".
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

static volatile sig_atomic_t rings;

static void count_ring(int number) {
    (void)number;
    rings++;
}

static void print_setting(struct itimerval setting) {
    printf("= %ld %ld\n", setting.it_interval.tv_sec, setting.it_value.tv_sec);
}

static void print_timer(void) {
    struct itimerval setting;
    getitimer(ITIMER_REAL, &setting);
    print_setting(setting);
}

int main(int count, char **arguments) {
    setlinebuf(stdout);
    sigaction(SIGALRM, &(struct sigaction){.sa_handler = count_ring, .sa_flags = SA_RESTART}, NULL);
    if (count > 1) print_timer();

    char line[64], command[32];
    while (fgets(line, sizeof line, stdin)) {
        long seconds = 0;
        sscanf(line, "%31s %ld", command, &seconds);

        if (!strcmp(command, "alarm")) {
            printf("= %u\n", alarm(seconds));
        } else if (!strcmp(command, "every")) {
            struct itimerval previous;
            setitimer(ITIMER_REAL, &(struct itimerval){{seconds, 0}, {seconds, 0}}, &previous);
            print_setting(previous);
        } else if (!strcmp(command, "invalid")) {
            int status = setitimer(ITIMER_REAL, &(struct itimerval){{0, 0}, {0, 1000000}}, NULL);
            printf("= %d\n", status ? errno : 0);
        } else if (!strcmp(command, "get")) {
            print_timer();
        } else if (!strcmp(command, "rings")) {
            printf("= %d\n", rings);
        } else if (!strcmp(command, "fork")) {
            if (fork() == 0) {
                print_timer();
                _exit(0);
            }
            wait(NULL);
        } else if (!strcmp(command, "exec")) {
            execl(arguments[0], arguments[0], "again", NULL);
        }
    }
}
