package member

import (
	"fmt"
	"runtime"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// slowFlushes delays every flush that this process begins from now on. A seccomp filter hands the
// calls to a goroutine, so it works for any store, and needs no privilege. Package unix has no
// function for seccomp or its two ioctls, which is why this file needs raw calls and unsafe.
func slowFlushes(by time.Duration) error {
	runtime.LockOSThread() // both calls must be made by one thread
	defer runtime.UnlockOSThread()
	const equals = unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the call
		{Code: equals, Jt: 3, K: unix.SYS_MSYNC},
		{Code: equals, Jt: 2, K: unix.SYS_FSYNC},
		{Code: equals, Jt: 1, K: unix.SYS_FDATASYNC},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_USER_NOTIF},
	}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return err
	}
	// Without the last flag, each signal of Go's scheduler would begin the delay anew.
	const flags = unix.SECCOMP_FILTER_FLAG_TSYNC | unix.SECCOMP_FILTER_FLAG_TSYNC_ESRCH |
		unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags,
		uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return fmt.Errorf("install a seccomp filter, which needs Linux 5.19: %w", errno)
	}
	go delayCalls(fd, by)
	return nil
}

func delayCalls(fd uintptr, by time.Duration) {
	ioctl := func(request uintptr, arg unsafe.Pointer) (errno unix.Errno) {
		for errno = unix.EINTR; errno == unix.EINTR; {
			_, _, errno = unix.Syscall(unix.SYS_IOCTL, fd, request, uintptr(arg))
		}
		return errno
	}
	type answer struct { // struct seccomp_notif_resp
		id, _    uint64
		_, flags uint32
	}
	for {
		var call [10]uint64 // struct seccomp_notif, which begins with an ID
		switch errno := ioctl(unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&call)); errno {
		case 0:
			a := &answer{id: call[0], flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
			time.AfterFunc(by, func() { ioctl(unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(a)) })
		case unix.ENOENT: // the caller was interrupted, and asks again
		default:
			panic(errno)
		}
	}
}
