package member

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

// OwnMounts gives a process the mount namespace that Config.OwnDisk needs. Its mounts end with it.
func OwnMounts() *syscall.SysProcAttr {
	a := &syscall.SysProcAttr{Unshareflags: unix.CLONE_NEWNS}
	if os.Geteuid() != 0 {
		a.Cloneflags = unix.CLONE_NEWUSER
		a.UidMappings = []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}}
		a.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}}
	}
	return a
}

// mountDisk puts a file system in memory over dir.
func mountDisk(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return os.NewSyscallError("mount", unix.Mount("tmpfs", dir, "tmpfs", 0, "size=4g,mode=700"))
}

// fillDisk leaves no space on what mountDisk has mounted. It shrinks the file system first, so that
// filling takes neither time nor memory.
func fillDisk(dir string) error {
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return err
	}
	const slack = 4 << 20 // for what the store writes meanwhile
	size := fmt.Sprint("size=", (fs.Blocks-fs.Bfree)*uint64(fs.Bsize)+slack)
	if err := unix.Mount("", dir, "", unix.MS_REMOUNT, size); err != nil {
		return os.NewSyscallError("mount", err)
	}
	err := os.WriteFile(filepath.Join(dir, "ballast"), make([]byte, 2*slack), 0o600)
	if !errors.Is(err, unix.ENOSPC) {
		return errors.Join(errors.New("the disk did not get full"), err)
	}
	return nil
}
