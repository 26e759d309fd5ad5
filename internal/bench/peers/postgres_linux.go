package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"

	"github.com/hessonite/kv/internal/bench/member"
)

// nobody is the user as whom the server runs in place of root, which it refuses.
const nobody = 65534

// startPostgres starts Debian's server on loopback, with its data in c.Dir. It ends with this
// process.
func startPostgres(ctx context.Context, c member.Config) error {
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres")
	if len(found) == 0 {
		return errors.New("install Debian's package postgresql")
	}
	bin, attr := filepath.Dir(found[len(found)-1]), &syscall.SysProcAttr{Pdeathsig: syscall.SIGQUIT}
	err := os.Mkdir(c.Dir, 0o700)
	above := filepath.Dir(c.Dir)
	if os.Getuid() == 0 {
		attr.Credential = &syscall.Credential{Uid: nobody, Gid: nobody}
		err = errors.Join(err, os.Chown(c.Dir, nobody, nobody), os.Chmod(above, 0o711),
			os.Chmod(filepath.Dir(above), 0o711))
	}
	if err != nil {
		return err
	}
	host, port, _ := net.SplitHostPort(c.Addrs[0])
	create := exec.CommandContext(ctx, bin+"/initdb", "-D", c.Dir, "-U", "bench", "-A", "trust",
		"--no-sync", "--no-locale", "-E", "UTF8")
	// Without fsync, a commit is still written to the operating system, and survives a kill.
	server := exec.Command(bin+"/postgres", "-D", c.Dir, "-h", host, "-p", port, "-k", "",
		"-c", fmt.Sprint("fsync=", c.Flush), "-c", fmt.Sprint("full_page_writes=", c.Flush),
		"-c", "shared_buffers=256MB", "-c", "max_wal_size=4GB")
	create.SysProcAttr = attr
	server.SysProcAttr = attr
	create.Dir = "/"
	server.Dir = "/"
	started := make(chan error)
	go func() {
		runtime.LockOSThread() // the signal is sent when the thread ends that has started the child
		if out, err := create.CombinedOutput(); err != nil {
			started <- fmt.Errorf("initdb: %w: %s", err, out)
			return
		}
		started <- server.Start()
		_ = server.Wait()
	}()
	return <-started
}
