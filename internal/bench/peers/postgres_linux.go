package main

import (
	"cmp"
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
// process. That of host 0 is the primary, and any other its standby.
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
	command := func(name string, args ...string) *exec.Cmd {
		cmd := exec.Command(filepath.Join(bin, name), args...)
		cmd.SysProcAttr, cmd.Dir = attr, "/"
		return cmd
	}
	listen, standbys := cmp.Or(c.Listen, c.Addrs[0]), ""
	create := func() error {
		return run(command("initdb", "-D", c.Dir, "-U", "bench", "-A", "trust", "--no-sync",
			"--no-locale", "-E", "UTF8"))
	}
	if c.Host > 0 {
		listen = c.ClientAddr
		create = func() error {
			return member.Await(ctx, func() error {
				return run(command("pg_basebackup", "-D", c.Dir, "-R", "-c", "fast", "--no-sync",
					"-d", "postgres://bench@"+c.Addrs[0]))
			})
		}
	} else if hasStandby(c) {
		standbys = "*"
	}
	host, port, _ := net.SplitHostPort(listen)
	// Without fsync, a commit is still written to the operating system, and survives a kill.
	server := command("postgres", "-D", c.Dir, "-h", host, "-p", port, "-k", "",
		"-c", fmt.Sprint("fsync=", c.Flush), "-c", fmt.Sprint("full_page_writes=", c.Flush),
		"-c", "shared_buffers=256MB", "-c", "max_wal_size=4GB",
		"-c", "synchronous_standby_names="+standbys)
	started := make(chan error)
	go func() {
		runtime.LockOSThread() // the signal is sent when the thread ends that has started the child
		if err := create(); err != nil {
			started <- err
			return
		}
		started <- server.Start()
		_ = server.Wait()
	}()
	return <-started
}

func run(cmd *exec.Cmd) error {
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", cmd.Path, err, out)
	}
	return nil
}
