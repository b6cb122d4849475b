// Overwrites the synced file "a" with "new", and syncs it in the way that the argument names.
#define _GNU_SOURCE
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/uio.h>
#include <sys/vfs.h>
#include <unistd.h>

static char text[] = "new";
static const char *way;

static int is(const char *name) { return strcmp(way, name) == 0; }

static int put(int fd) {
    assert(write(fd, text, 3) == 3);
    return fd;
}

static void put_with(int fd, int flags) { assert(pwritev2(fd, &(struct iovec){text, 3}, 1, 0, flags) == 3); }

static void put_mapped(int fd, int flags) {
    char *mapped = mmap(NULL, 3, PROT_WRITE, MAP_SHARED, fd, 0);
    close(fd);
    assert(msync(memcpy(mapped, text, 3), 3, flags) == 0 && munmap(mapped, 3) == 0);
}

static void submit(int fd, int operation, int flags) {
    struct iocb request = {.aio_fildes = fd, .aio_lio_opcode = operation, .aio_rw_flags = flags}, *list = &request;
    if (operation == IOCB_CMD_PWRITE) {
        request.aio_buf = (uintptr_t)text;
        request.aio_nbytes = 3;
    }
    aio_context_t context = 0;
    struct io_event done;
    assert(syscall(SYS_io_setup, 1, &context) == 0 && syscall(SYS_io_submit, context, 1L, &list) == 1);
    assert(syscall(SYS_io_getevents, context, 1L, 1L, &done, NULL) == 1 && done.res >= 0);
}

static const char *path_of(int fd) {
    static char path[32];
    sprintf(path, "/proc/self/fd/%d", fd);
    return path;
}

static void replace(void) { assert(rename("b", "a") == 0 && fsync(open(".", O_RDONLY)) == 0); }

static void create_synchronous(void) {
    struct stat status;
    umask(007);
    int fd = put(open("b", O_WRONLY | O_CREAT | O_EXCL | O_SYNC | O_CLOEXEC, 0666));
    assert(fstat(fd, &status) == 0 && (status.st_mode & 0777) == 0660 && fcntl(fd, F_GETFD) == FD_CLOEXEC);
    assert(open("b", O_WRONLY | O_CREAT | O_EXCL | O_SYNC, 0666) < 0 && errno == EEXIST);
    assert(open("no/b", O_WRONLY | O_CREAT | O_SYNC, 0666) < 0 && errno == ENOENT);
    close(fd);
    replace();
}

static void create_nameless(int flags) {
    int fd = put(open(".", O_WRONLY | O_TMPFILE | flags, 0600));
    assert(flags || fsync(fd) == 0);
    if (is("footer")) put(fd);
    assert(linkat(AT_FDCWD, path_of(fd), AT_FDCWD, "b", AT_SYMLINK_FOLLOW) == 0);
    replace();
}

// The new file is never synced. On ext4 it gets the inode number of the mapped one.
static void reuse_mapped_inode(void) {
    int fd = open("scratch", O_RDWR | O_CREAT, 0600);
    assert(ftruncate(fd, 3) == 0 && unlink("scratch") == 0);
    put_mapped(fd, MS_SYNC);
    put(open("b", O_WRONLY | O_CREAT, 0600));
    replace();
}

static void map_outside(void) {
    int fd = open("../mapped", O_RDWR | O_CREAT | O_EXCL, 0600);
    assert(ftruncate(fd, 3) == 0);
    put_mapped(fd, MS_SYNC);
    assert(rename("../mapped", "b") == 0);
    replace();
}

// Writes only after the file has its name, which `import` gives it.
static void import_synchronous(const char *path, int (*import)(const char *, const char *)) {
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_DSYNC, 0600);
    assert(import(path, "b") == 0 && (import == link || fsync(fd) == 0));
    replace();
    put(fd);
}

static void put_direct(int fd) {
    static _Alignas(4096) char page[4096] = "new";
    assert(fcntl(fd, F_SETFL, O_DIRECT) == 0 && write(fd, page, sizeof page) == sizeof page);
}

// Writes the file to the real disk, and removes its first 128 pages from the page cache.
static void evict(int fd) {
    assert(sync_file_range(fd, 0, 0, SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER) == 0);
    assert(posix_fadvise(fd, 0, 128 * 4096, POSIX_FADV_DONTNEED) == 0);
}

// Overwrites the last 64 pages. Truncating one of them while a pipe holds another can remove all from the page cache.
static void truncate_spliced(int fd) {
    static char pages[64 * 4096];
    int ends[2];
    off_t length = lseek(fd, 0, SEEK_END);
    loff_t start = length - sizeof pages;
    assert(pwrite(fd, memset(pages, 'x', sizeof pages), sizeof pages, start) == sizeof pages);
    assert(sync_file_range(fd, 0, 0, SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER) == 0);
    assert(pipe(ends) == 0 && splice(fd, &start, ends[1], NULL, 4096, 0) == 4096);
    assert(ftruncate(fd, length - 4096) == 0 && pwrite(fd, pages, 4096, length - 4096) == 4096);
}

static int has_cachestat_on_ext4(int fd) {
    struct statfs system;
    uint64_t range[2] = {0}, counts[5];
    int is_ext4 = fstatfs(fd, &system) == 0 && system.f_type == 0xef53 && system.f_bsize == 4096;
    return is_ext4 && getpagesize() == 4096 && syscall(451, fd, range, counts, 0) == 0;
}

static void ignore(int number) { (void)number; }

static void sync_under_a_timer(int fd) {
    assert(sigaction(SIGALRM, &(struct sigaction){.sa_handler = ignore, .sa_flags = SA_RESTART}, NULL) == 0);
    assert(setitimer(ITIMER_REAL, &(struct itimerval){{0, 50000}, {0, 50000}}, NULL) == 0);
    assert(fsync(put(fd)) == 0);
}

int main(int count, char **arguments) {
    way = arguments[count - 1];
    int fd = open("a", O_RDWR);
    uint64_t how[3] = {O_WRONLY | O_DSYNC}, ring[15] = {0};
    if (is("O_SYNC")) put(open("a", O_WRONLY | O_SYNC));
    else if (is("O_DSYNC")) put(dup(openat(open(".", O_PATH), "a", O_WRONLY | O_DSYNC)));
    else if (is("reopen")) put(open(path_of(fd), O_WRONLY | O_DSYNC));
    else if (is("openat2")) put(syscall(SYS_openat2, AT_FDCWD, "a", how, sizeof how));
    else if (is("O_CREAT")) create_synchronous();
    else if (is("O_TMPFILE") || is("footer")) create_nameless(0);
    else if (is("O_TMPFILE+O_SYNC")) create_nameless(O_SYNC);
    else if (is("mapped_outside")) map_outside();
    else if (is("reused_inode")) reuse_mapped_inode();
    else if (is("moved_in")) import_synchronous("../moved", rename);
    else if (is("linked_in")) import_synchronous("../linked", link);
    else if (is("RWF_DSYNC")) put_with(fd, RWF_DSYNC);
    else if (is("RWF_SYNC")) put_with(fd, RWF_SYNC);
    else if (is("pwritev2")) put_with(fd, 0);
    else if (is("MS_SYNC")) put_mapped(fd, MS_SYNC);
    else if (is("MS_ASYNC")) put_mapped(fd, MS_ASYNC);
    else if (is("aio_fsync")) submit(put(fd), IOCB_CMD_FDSYNC, 0);
    else if (is("aio_dsync")) submit(fd, IOCB_CMD_PWRITE, RWF_DSYNC);
    else if (is("aio_write")) submit(fd, IOCB_CMD_PWRITE, 0);
    else if (is("sync_file_range")) assert(sync_file_range(put(fd), 0, 0, SYNC_FILE_RANGE_WRITE) == 0);
    else if (is("F_SETFL")) put_direct(fd);
    else if (is("spliced")) truncate_spliced(fd);
    else if (is("DONTNEED")) evict(fd);
    else if (is("MADV_REMOVE")) return madvise(mmap(NULL, 8192, PROT_WRITE, MAP_SHARED, fd, 8192), 8192, MADV_REMOVE);
    else if (is("COLLAPSE_RANGE")) return fallocate(fd, FALLOC_FL_COLLAPSE_RANGE, 0, 4096);
    else if (is("INSERT_RANGE")) return fallocate(fd, FALLOC_FL_INSERT_RANGE, 0, 4096);
    else if (is("cachestat")) return !has_cachestat_on_ext4(fd);
    else if (is("timer")) sync_under_a_timer(fd);
    else if (is("O_PATH")) assert(put(fd) && fsync(open("a", O_PATH)) < 0 && errno == EBADF && fsync(999) < 0);
    // The filter of a container may refuse it first.
    else if (is("io_uring")) assert(syscall(SYS_io_uring_setup, 1, ring) < 0 && (errno == ENOSYS || errno == EPERM));
    else if (is("undumpable")) assert(prctl(PR_SET_DUMPABLE, 0) == 0 && fsync(put(fd)) == 0);
    else return 2;
}
