// Opens each new directory below `NO_MODES` to all users, as a Windows drive in WSL does.
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

int mkdir(const char *path, mode_t mode) {
    const char *root = getenv("NO_MODES");
    int result = mkdirat(AT_FDCWD, path, mode);
    if (result == 0 && root && strncmp(path, root, strlen(root)) == 0) {
        chmod(path, 0777);
    }
    return result;
}
