/* Preloaded into Node.js, it makes open(2) behave as on macOS: O_EXLOCK takes a flock(2) lock, and there is no /proc/net. */
#define _GNU_SOURCE
#include <errno.h>
#include <linux/fcntl.h>
#include <stdarg.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

/* These are the macOS values, which Linux does not use. */
#define MACOS_O_NONBLOCK 0x4
#define MACOS_O_EXLOCK 0x20

int open64(const char *path, int flags, ...) {
  va_list rest;
  va_start(rest, flags);
  int mode = flags & O_CREAT ? va_arg(rest, int) : 0;
  va_end(rest);
  if (strncmp(path, "/proc/net/", 10) == 0) {
    errno = ENOENT;
    return -1;
  }
  int fd = syscall(SYS_openat, AT_FDCWD, path, flags & ~(MACOS_O_NONBLOCK | MACOS_O_EXLOCK), mode);
  if (fd < 0 || !(flags & MACOS_O_EXLOCK)) return fd;
  if (syscall(SYS_flock, fd, LOCK_EX | (flags & MACOS_O_NONBLOCK ? LOCK_NB : 0)) == 0) return fd;
  int failure = errno;
  close(fd);
  errno = failure;
  return -1;
}
