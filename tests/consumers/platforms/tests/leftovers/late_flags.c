// Sets close-on-exec in a second step, as Rust must on macOS, and widens the gap between the steps.
#define _GNU_SOURCE
#include <fcntl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

static int set_late(int result, int fds[2], int is_wanted) {
    if (result == 0 && is_wanted) {
        usleep(500);
        fcntl(fds[0], F_SETFD, FD_CLOEXEC);
        fcntl(fds[1], F_SETFD, FD_CLOEXEC);
    }
    return result;
}

int pipe2(int fds[2], int flags) {
    return set_late(syscall(SYS_pipe2, fds, flags & ~O_CLOEXEC), fds, flags & O_CLOEXEC);
}

int socketpair(int domain, int type, int protocol, int fds[2]) {
    int result = syscall(SYS_socketpair, domain, type & ~SOCK_CLOEXEC, protocol, fds);
    return set_late(result, fds, type & SOCK_CLOEXEC);
}
