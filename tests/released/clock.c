// Adds CLOCK_SHIFT_S seconds to the wall clock of a program that loads this by LD_PRELOAD.

#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *now) {
    int failed = syscall(SYS_clock_gettime, clock, now);
    if (!failed && clock == CLOCK_REALTIME) {
        now->tv_sec += atoll(getenv("CLOCK_SHIFT_S"));
    }
    return failed;
}
