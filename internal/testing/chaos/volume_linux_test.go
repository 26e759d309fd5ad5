package chaos

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

const (
	volumeBytes  = 4 << 30    // of a sparse file, so it takes only what is written
	fiFreeze     = 0xc0045877 // the requests FIFREEZE and FITHAW
	fiThaw       = 0xc0045878
	fsShutdown   = 0x8004587d // EXT4_IOC_SHUTDOWN
	noLogFlush   = 2
	mountOptions = "loop,noinit_itable" // the device is freed with the mount
)

// volume is an ext4 file system on a loop device. It is mounted in a namespace that only one thread
// has, and the processes which that thread starts.
type volume struct {
	image, dir string
	jobs       chan func()
	root       *os.File // of the file system; every thread can use it
}

// newVolume mounts a new file system at dir, until the test ends. An error means that this machine
// does not allow it.
func newVolume(t *testing.T, dir string) (*volume, error) {
	image := filepath.Join(t.TempDir(), "image")
	must(t, os.MkdirAll(dir, 0o700))
	must(t, os.WriteFile(image, nil, 0o600))
	must(t, os.Truncate(image, volumeBytes))
	v := &volume{image: image, dir: dir, jobs: make(chan func())}
	go func() {
		runtime.LockOSThread() // for good, so that the thread ends with this goroutine
		for job := range v.jobs {
			job()
		}
	}()
	t.Cleanup(func() { close(v.jobs) })
	return v, v.inside(func() error { return v.mount(t) })
}

// inside runs f on the thread that sees the file system.
func (v *volume) inside(f func() error) error {
	done := make(chan error)
	v.jobs <- func() { done <- f() }
	return <-done
}

// nodeDir tells a test that it runs in the process that startNode has started.
var nodeDir = flag.String("node.dir", "", "not for users")

// loneNode is a process with a node that has no cluster, and that reports on its standard output.
type loneNode struct {
	*exec.Cmd
	lines *bufio.Scanner
	said  bytes.Buffer // on standard error
}

// startNode runs the calling test in a process that sees the file system, with nodeDir set to a
// directory in it. The process is killed when ctx ends.
func (v *volume) startNode(
	ctx context.Context, t *testing.T, dir string, flags ...string,
) *loneNode {
	args := []string{"-test.run=^" + t.Name() + "$", "-node.dir", filepath.Join(v.dir, dir)}
	node := &loneNode{Cmd: exec.CommandContext(ctx, os.Args[0], append(args, flags...)...)}
	node.Stderr = &node.said
	out, err := node.StdoutPipe()
	must(t, err)
	must(t, v.inside(node.Start))
	node.lines = bufio.NewScanner(out)
	return node
}

func (v *volume) mount(t *testing.T) (err error) {
	image, dir := v.image, v.dir
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return fmt.Errorf("make a mount namespace: %w", err)
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("make the namespace private: %w", err)
	}
	for _, args := range [][]string{
		{"fsfreeze", "--version"},
		{"mkfs.ext4", "-q", "-m0", "-N4096", "-Jsize=16", "-Elazy_journal_init,nodiscard", image},
		{"mount", "-o", mountOptions, image, dir},
	} {
		if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", args[0], err, out)
		}
	}
	var inner, outer unix.Stat_t
	err = errors.Join(unix.Stat(dir, &inner), unix.Stat(filepath.Dir(dir), &outer))
	if err != nil {
		return err
	}
	if inner.Dev == outer.Dev { // nothing else must ever be frozen or filled
		return fmt.Errorf("nothing is mounted at %s", dir)
	}
	if err := startJanitor(t, dir); err != nil {
		return err
	}
	if v.root, err = os.Open(dir); err != nil {
		return err
	}
	t.Cleanup(func() { _ = v.root.Close() })
	return os.Remove(filepath.Join(dir, "lost+found"))
}

// startJanitor starts a shell that thaws and unmounts when a pipe ends. So that happens even if the
// test is killed. A process that waits for a frozen file system cannot be.
func startJanitor(t *testing.T, dir string) error {
	const script = `trap '' HUP INT TERM; cat; fsfreeze -u "$0" 2>/dev/null; umount -l "$0"`
	janitor := exec.Command("sh", "-c", script, dir)
	janitor.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	pipe, err := janitor.StdinPipe()
	if err == nil {
		err = janitor.Start()
	}
	if err != nil {
		return err
	}
	t.Cleanup(func() {
		if err := errors.Join(pipe.Close(), janitor.Wait()); err != nil {
			t.Error("unmount:", err)
		}
	})
	return nil
}

// freeze makes every write wait, also those to mapped files.
func (v *volume) freeze() error { return unix.IoctlSetInt(int(v.root.Fd()), fiFreeze, 0) }
func (v *volume) thaw() error   { return unix.IoctlSetInt(int(v.root.Fd()), fiThaw, 0) }

// cutPower stops the file system at once, and flushes nothing.
func (v *volume) cutPower() error {
	return unix.IoctlSetPointerInt(int(v.root.Fd()), fsShutdown, noLogFlush)
}

// remount drops all that was only in memory. No process may use the file system.
func (v *volume) remount() error {
	return v.inside(func() (err error) {
		if err := errors.Join(v.root.Close(), unix.Unmount(v.dir, 0)); err != nil {
			return err
		}
		out, err := exec.Command("mount", "-o", mountOptions, v.image, v.dir).CombinedOutput()
		if err != nil {
			return fmt.Errorf("mount: %w: %s", err, out)
		}
		v.root, err = os.Open(v.dir)
		return err
	})
}

const ballast = "ballast"

// fill takes all free blocks, without writing them.
func (v *volume) fill() error {
	const flags = unix.O_CREAT | unix.O_WRONLY | unix.O_CLOEXEC
	fd, err := unix.Openat(int(v.root.Fd()), ballast, flags, 0o600)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	for at, step := int64(0), int64(volumeBytes); step >= 4096; {
		switch err := unix.Fallocate(fd, 0, at, step); err {
		case nil:
			at += step
		case unix.ENOSPC:
			step /= 2
		case unix.EINTR:
		default:
			return err
		}
	}
	return nil
}

func (v *volume) free() error { return unix.Unlinkat(int(v.root.Fd()), ballast, 0) }
