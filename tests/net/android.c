// Runs a program under the limits that an app has on Android, as far as they are publicly reported.
#define _GNU_SOURCE
#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sched.h>
#include <stddef.h>
#include <stdio.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#define LOAD(field) BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, field))
#define RETURN(action) BPF_STMT(BPF_RET | BPF_K, action)
#define IF(value, action) BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, value, 0, 1), RETURN(action)
#define UNLESS(value, action) BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, value, 1, 0), RETURN(action)
#define KILL SECCOMP_RET_KILL_PROCESS
#define REFUSE (SECCOMP_RET_ERRNO | EACCES)

// Older headers lack these calls. They have the same numbers on x86 and ARM.
enum { CLOSE_RANGE = 436, OPENAT2 = 437, FACCESSAT2 = 439, FCHMODAT2 = 452 };

static struct sock_filter rules[] = {
    LOAD(nr),
    IF(CLOSE_RANGE, KILL),
    IF(OPENAT2, KILL),
    IF(FACCESSAT2, KILL),
    IF(FCHMODAT2, KILL),
    IF(SYS_linkat, REFUSE),
#ifdef SYS_link
    IF(SYS_link, REFUSE),
#endif
    UNLESS(SYS_socket, SECCOMP_RET_ALLOW),
    LOAD(args[0]),
    IF(AF_NETLINK, REFUSE),
    RETURN(SECCOMP_RET_ALLOW),
};

int main(int count, char **arguments) {
    struct sock_fprog filter = {sizeof rules / sizeof *rules, rules};
    // Only the program sees the empty /etc.
    if (count > 1 && !unshare(CLONE_NEWNS) && !mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) &&
        !mount("none", "/etc", "tmpfs", 0, NULL) && !prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter)) {
        execv(arguments[1], arguments + 1);
    }
    perror("android");
    return 1;
}
