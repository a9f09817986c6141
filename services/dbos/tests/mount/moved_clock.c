/* A preloaded library that moves a process's wall clock HOURS ahead. libfaketime cannot do that for a
   node, because it allocates memory while the node's allocator starts. */
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *time) {
    int result = (int)syscall(SYS_clock_gettime, clock, time);
    if (result == 0 && clock == CLOCK_REALTIME) {
        time->tv_sec += HOURS * 3600;
    }
    return result;
}
