/* Preloaded into a node, it makes fdatasync wait while the file $STALL exists. */
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

int fdatasync(int descriptor) {
    const char *path = getenv("STALL");
    while (path != nullptr && access(path, F_OK) == 0) {
        usleep(10000);
    }
    return (int)syscall(SYS_fdatasync, descriptor);
}
