// Makes `ipc-mutex exec` on Linux see what it sees on macOS: it adopts no orphan, and the command is its only child. For LD_PRELOAD.
#include <errno.h>
#include <linux/prctl.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

int prctl(int option, long second, long third, long fourth, long fifth) {
    if (option == PR_SET_CHILD_SUBREAPER) {
        errno = EINVAL;
        return -1;
    }
    // The guard goes on as an orphan.
    if (option == PR_SET_NAME && strcmp((const char *) second, "mutex guard") == 0 && fork() > 0)
        _exit(0);
    return syscall(SYS_prctl, option, second, third, fourth, fifth);
}
