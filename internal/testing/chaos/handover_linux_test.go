package chaos

import (
	"fmt"
	"runtime"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"
)

// answersAt is the descriptor of the socket over which a process hands its system calls to its
// parent.
const answersAt = 3

var (
	handOverOnce sync.Once
	errHandOver  error
)

// handOver makes the kernel ask the parent before each call of brokenCalls. That holds until this
// process ends. The process cannot answer by itself: its own garbage collector may wait for a call
// that waits for the answer.
func handOver() error {
	handOverOnce.Do(func() {
		fd := -1
		if fd, errHandOver = filterCalls(); errHandOver == nil {
			errHandOver = unix.Sendmsg(answersAt, []byte{0}, unix.UnixRights(fd), nil, 0)
		}
	})
	return errHandOver
}

// filterCalls returns the descriptor at which the kernel asks.
func filterCalls() (int, error) {
	const load, equal, ret = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, unix.BPF_RET | unix.BPF_K
	const nr = 0 // where the number of the call is in struct seccomp_data
	ask := unix.SockFilter{Code: ret, K: unix.SECCOMP_RET_USER_NOTIF}
	allow := unix.SockFilter{Code: ret, K: 0x7fff0000} // SECCOMP_RET_ALLOW
	filter := []unix.SockFilter{{Code: load, K: nr}}
	for _, calls := range brokenCalls {
		for _, c := range calls {
			filter = append(filter, unix.SockFilter{Code: equal, K: c, Jf: 1}, ask)
		}
	}
	filter = append(filter, allow)

	runtime.LockOSThread() // both calls are about the thread
	defer runtime.UnlockOSThread()
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return -1, fmt.Errorf("prctl: %w", err)
	}
	prog := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	flags := uintptr(unix.SECCOMP_FILTER_FLAG_TSYNC | unix.SECCOMP_FILTER_FLAG_TSYNC_ESRCH | unix.SECCOMP_FILTER_FLAG_NEW_LISTENER)
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, uintptr(unsafe.Pointer(&prog)))
	if errno != 0 {
		return -1, fmt.Errorf("seccomp: %w", errno)
	}
	return int(fd), nil
}
