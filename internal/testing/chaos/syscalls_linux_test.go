package chaos

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Breakage is how system calls on the files of a process fail, as if the disk or the kernel did it:
// Badger and bbolt make calls of their own, which no file layer of the library sees.
type Breakage struct {
	Call  string        // a key of brokenCalls
	Errno syscall.Errno // what they fail with
	Short bool          // half of the first write is written; the next call fails
	Skip  int           // so many are let through first
	Times int           // so many fail; 0: all
	Dir   string        // only on files below this directory of the process: data, raft; or ""
}

func (b Breakage) String() string {
	return fmt.Sprintf("%s below %q fails with %v (short %v, after %d, %d times)", b.Call, b.Dir, b.Errno, b.Short, b.Skip, b.Times)
}

// brokenCalls are the system calls that can fail.
var brokenCalls = map[string][]uint32{
	"open":     {unix.SYS_OPENAT},
	"write":    {unix.SYS_PWRITE64, unix.SYS_WRITE},
	"sync":     {unix.SYS_FSYNC, unix.SYS_FDATASYNC},
	"sync map": {unix.SYS_MSYNC},
	"resize":   {unix.SYS_FTRUNCATE},
	"rename":   {unix.SYS_RENAMEAT},
	"remove":   {unix.SYS_UNLINKAT},
	"mkdir":    {unix.SYS_MKDIRAT},
}

// breaker answers system calls of a process in the kernel's place (seccomp's notifications), in all
// lives of the process.
type breaker struct {
	dir    string
	theirs *os.File // the process's end of the socket over which it hands its calls over
	ours   int

	mu   sync.Mutex
	b    *Breakage // nil: every call is let through
	seen int       // calls that match b
	hits int       // those of them that failed
}

// notice is struct seccomp_notif, and answer struct seccomp_notif_resp.
type notice struct {
	id         uint64
	pid, flags uint32
	nr         int32
	arch       uint32
	ip         uint64
	args       [6]uint64
}

type answer struct {
	id    uint64
	val   int64
	err   int32
	flags uint32
}

// begin gives a process that is about to start the means to hand its calls over. dir is where it
// keeps its files.
func (k *breaker) begin(cmd *exec.Cmd, dir string) error {
	ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	k.dir, k.ours, k.theirs = dir, ends[0], os.NewFile(uintptr(ends[1]), "calls")
	cmd.ExtraFiles = []*os.File{k.theirs} // its descriptor answersAt
	return nil
}

// drop undoes begin, for a process that could not be started.
func (k *breaker) drop() {
	_ = k.theirs.Close()
	_ = unix.Close(k.ours)
}

// serve answers the calls of the process that has just been started, until it has ended.
func (k *breaker) serve(pid int) {
	_ = k.theirs.Close()
	go func(ours int) {
		defer unix.Close(ours)
		oob := make([]byte, unix.CmsgSpace(4))
		_, n, _, _, err := unix.Recvmsg(ours, make([]byte, 1), oob, unix.MSG_CMSG_CLOEXEC)
		if err != nil || n == 0 {
			return // it has ended without handing anything over
		}
		msgs, err := unix.ParseSocketControlMessage(oob[:n])
		if err != nil {
			panic(err)
		}
		fds, err := unix.ParseUnixRights(&msgs[0])
		if err != nil {
			panic(err)
		}
		defer unix.Close(fds[0])
		k.answer(fds[0], pid)
	}(k.ours)
}

func (k *breaker) answer(fd, pid int) {
	for {
		ready := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
		if _, err := unix.Poll(ready, -1); errors.Is(err, unix.EINTR) {
			continue
		} else if err != nil || ready[0].Revents&unix.POLLIN == 0 {
			return // the process has ended
		}
		var n notice
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.SECCOMP_IOCTL_NOTIF_RECV, uintptr(unsafe.Pointer(&n))); errno != 0 {
			if errno == unix.EINTR || errno == unix.ENOENT {
				continue // the caller was interrupted; it asks again
			}
			panic(errno)
		}
		a := answer{id: n.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
		if done, errno := k.breaks(pid, &n); errno != 0 {
			a.err, a.flags = -int32(errno), 0
		} else if done > 0 {
			a.val, a.flags = int64(done), 0
		}
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.SECCOMP_IOCTL_NOTIF_SEND, uintptr(unsafe.Pointer(&a))); errno != 0 && errno != unix.ENOENT {
			panic(errno)
		}
	}
}

// breaks decides on a call: it fails, or a part of it was done, or the kernel does it.
func (k *breaker) breaks(pid int, n *notice) (done int, errno syscall.Errno) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.b == nil || !k.matches(pid, n) {
		return 0, 0
	}
	k.seen++
	if at := k.seen - k.b.Skip; at <= 0 || k.b.Times > 0 && at > k.b.Times {
		return 0, 0
	}
	k.hits++
	if size := int(n.args[2]); k.b.Short && k.hits == 1 && size > 1 {
		if half := writeHalf(pid, n, size/2); half > 0 {
			return half, 0
		}
	}
	return 0, k.b.Errno
}

// matches reports whether a call is one of those that fail.
func (k *breaker) matches(pid int, n *notice) bool {
	found := false
	for _, c := range brokenCalls[k.b.Call] {
		found = found || c == uint32(n.nr)
	}
	if !found || n.nr == unix.SYS_MSYNC { // only Badger's data is mapped to be written
		return found && k.b.Dir != "raft"
	}
	path := ""
	switch n.nr {
	case unix.SYS_OPENAT, unix.SYS_UNLINKAT, unix.SYS_MKDIRAT, unix.SYS_RENAMEAT:
		path = textAt(pid, uintptr(n.args[1]))
	default:
		path, _ = os.Readlink(fmt.Sprintf("/proc/%d/fd/%d", pid, n.args[0]))
	}
	return strings.HasPrefix(path, filepath.Join(k.dir, k.b.Dir)+"/")
}

// writeHalf writes the first bytes of what a call was to write.
func writeHalf(pid int, n *notice, half int) int {
	data := make([]byte, half)
	if got, err := readAt(pid, data, uintptr(n.args[1])); err != nil || got < half {
		return 0
	}
	process, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return 0
	}
	defer unix.Close(process)
	fd, err := unix.PidfdGetfd(process, int(n.args[0]), 0) // with the position that the process has there
	if err != nil {
		return 0
	}
	defer unix.Close(fd)
	var done int
	if n.nr == unix.SYS_PWRITE64 {
		done, _ = unix.Pwrite(fd, data, int64(n.args[3]))
	} else {
		done, _ = unix.Write(fd, data)
	}
	return max(done, 0)
}

// textAt is the text at an address of a process, which ends with a zero.
func textAt(pid int, addr uintptr) string {
	var text []byte
	for len(text) < unix.PathMax {
		page := make([]byte, 4096-addr%4096)
		if _, err := readAt(pid, page, addr); err != nil {
			return ""
		}
		if end := bytes.IndexByte(page, 0); end >= 0 {
			return string(append(text, page[:end]...))
		}
		text, addr = append(text, page...), addr+uintptr(len(page))
	}
	return ""
}

func readAt(pid int, to []byte, addr uintptr) (int, error) {
	local := []unix.Iovec{{Base: &to[0], Len: uint64(len(to))}}
	return unix.ProcessVMReadv(pid, local, []unix.RemoteIovec{{Base: addr, Len: len(to)}}, 0)
}

// set lets system calls fail from now on; nil: none.
func (k *breaker) set(b *Breakage) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.b = b; b != nil {
		k.seen, k.hits = 0, 0
	}
}

// failed is how many have failed since set.
func (k *breaker) failed() int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.hits
}
