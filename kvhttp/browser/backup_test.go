package browser

import (
	"context"
	"io"
	"io/fs"
	"os"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/testing/testport"
	"github.com/hessonite/kv/kvarchive"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvhttp"
)

// refusingStore fails as a volume does that is full or read-only. A test cannot mount one.
type refusingStore struct {
	kvarchive.Store
	errno atomic.Uintptr
}

func (s *refusingStore) Put(ctx context.Context, name string, r io.Reader) error {
	if errno := syscall.Errno(s.errno.Load()); errno != 0 {
		return &fs.PathError{Op: "write", Path: "/mnt/archive/" + name, Err: errno}
	}
	return s.Store.Put(ctx, name, r)
}

func TestBackupWhoseStorageStopsTakingWrites(t *testing.T) {
	h := newSite(t).newHost("n1") // it runs in this process, so that its store can be made to fail
	store := &refusingStore{Store: kvarchive.Dir(t.TempDir())}
	backup := kvarchive.Part(store, kvarchive.Options{Every: time.Second})
	running, err := kvhost.Start(t.Context(), kvhost.Options{Dir: h.Dir}, backup,
		kvhost.ServeOperators(h.Operators, kvhttp.AdminOptions{Token: os.Getenv("KVCTL_TOKEN")}, nil))
	must(t, err)
	defer func() { must(t, running.Close()) }()

	for name, errno := range map[string]syscall.Errno{
		"backup-full": syscall.ENOSPC, "backup-read-only": syscall.EROFS,
	} {
		store.errno.Store(0)
		h.shows(name+"-before", "All right", works, `Backup: the last good one is \d+ s old`)
		store.errno.Store(uintptr(errno))
		must(t, running.Node().Set(t.Context(), []byte(name), nil))
		h.shows(name, "Needs a look", `Reads and writes work, but the backup fails\.`,
			"archive main fails: "+errno.Error(), `last good one is \d+ s old`, "!same storage")
	}
}

func TestBackupInADirectoryOfEachHost(t *testing.T) {
	s := newSite(t)
	hosts := []*host{s.newHost("n1"), s.newHost("n2"), s.newHost("n3")}
	var peers []string
	for _, h := range hosts {
		peers = append(peers, h.ID+"="+testport.Addr(t))
	}
	for _, h := range hosts {
		h.Peers, h.Archive = peers, t.TempDir()
		h.start()
	}
	hosts[0].shows("own-archives", "All right", works, `last good one is \d+ s old`)
	holder := hosts[slices.IndexFunc(hosts, func(h *host) bool {
		files, _ := os.ReadDir(h.Archive)
		return len(files) > 0
	})]
	holder.end(syscall.SIGTERM)
	holder.Archive = t.TempDir() // in case it takes the archive over again
	holder.start()
	holder.shows("own-archives-moved", "Needs a look",
		`Reads and writes work, but the backup cannot be relied on\.`,
		"cannot be relied on: .*lost", "All hosts need the same storage")
}
