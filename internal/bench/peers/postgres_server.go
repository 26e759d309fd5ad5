package main

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"runtime"

	"github.com/hessonite/kv/internal/bench/member"
	"github.com/hessonite/kv/internal/bench/postgres"
)

// startPostgres starts a server on loopback, with its data in c.Dir. It ends with this process.
// That of host 0 is the primary, and any other its standby.
func startPostgres(ctx context.Context, c member.Config) error {
	programs, err := postgres.Find()
	if err != nil {
		return err
	}
	if err := postgres.MakeDir(c.Dir); err != nil {
		return err
	}
	listen, standbys := cmp.Or(c.Listen, c.Addrs[0]), ""
	create := func() error { return programs.Init(c.Dir) }
	if c.Host > 0 {
		listen = c.ClientAddr
		create = func() error {
			return member.Await(ctx, func() error {
				return postgres.Run(programs.Command("pg_basebackup", "-D", c.Dir, "-R",
					"-c", "fast", "--no-sync", "-d", "postgres://bench@"+c.Addrs[0]))
			})
		}
	} else if hasStandby(c) {
		standbys = "*"
	}
	host, port, _ := net.SplitHostPort(listen)
	// Without fsync, a commit is still written to the operating system, and survives a kill.
	server := programs.Command("postgres", "-D", c.Dir, "-h", host, "-p", port, "-k", "",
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
