//go:build heavy && linux

package attach

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testport"
	"github.com/hessonite/kv/kvhost"
)

// A command passes the service's options as they are, with all that only a host with data takes.
func (m *machine) setOptionsOfAService() {
	m.options.Node.EncryptionKey = bytes.Repeat([]byte{7}, 32)
	m.options.Node.Sync = kv.SyncAlways
	m.options.Parts = []kv.Part{new(onlyOnce)}
}

// onlyOnce is a part that fails if a second host prepares it, as one with a port would.
type onlyOnce struct{ first *kv.Node }

func (p *onlyOnce) Prepare(_ context.Context, n *kv.Node) error {
	if p.first != nil && p.first != n {
		return errors.New("a part of the service was prepared again")
	}
	p.first = n
	return nil
}

func TestAttachReachesTheStoreWhetherTheServiceRunsOrNot(t *testing.T) {
	testkit.RealTime(t)
	t.Setenv("HESSONITE_SECRET", "9c1f0b7e5a3d48e2b6f4c8a07d15e39f2b8c6d4a0e7f13599a8b7c6d5e4f3021")
	for name, place := range map[string]func(*kvhost.Options){
		"alone": func(*kvhost.Options) {},
		"with Peers": func(o *kvhost.Options) {
			o.Cluster, o.ID, o.Listen = "shop", "a", testport.Addr(t)
			o.Peers = []string{"a=" + o.Listen}
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.setOptionsOfAService()
			place(&m.options)
			users := newUsers()
			service := m.start(users)
			put(t, service, users, user{1, "Ann", "free"})

			tool := m.attach(users)
			if id := tool.Node().Status().ID; !strings.HasPrefix(id, "attached-") {
				t.Errorf("the command runs as %q, want a client host", id)
			}
			put(t, tool, users, user{1, get(t, tool, users, 1).Name, "paid"})
			if u := get(t, service, users, 1); u != (user{1, "Ann", "paid"}) {
				t.Errorf("the service reads %v", u)
			}
			must(t, tool.Close())
			must(t, service.Close())
			if name != "alone" {
				return
			}
			guest := m.attach(users)
			m.hasNoSocketFolder()
			put(t, guest, users, user{2, get(t, guest, users, 1).Name, "free"})
			must(t, guest.Close())
			m.options.Parts = nil
			if u := get(t, m.start(users), users, 2); u.Name != "Ann" {
				t.Errorf("after the guest, the service reads %v", u)
			}
		})
	}
}

func TestAnAttachedProcessOutlastsAKillOfTheService(t *testing.T) {
	testkit.RealTime(t)
	m := newMachine(t)
	service := m.runReady(m.command("start"))
	users := newUsers()
	tool := m.attach(users)
	put(t, tool, users, user{ID: 1, Name: "before"})
	service.kill()
	m.listensIn(m.options.Dir, false)

	service = m.runReady(m.command("start")) // it replaces the stale sockets
	if u := get(t, tool, users, 1); u.Name != "before" {
		t.Errorf("after the restart, the command reads %v", u)
	}
	put(t, tool, users, user{ID: 2, Name: "after"})
	must(t, tool.Close())

	service.kill()
	if u := get(t, m.attach(users), users, 2); u.Name != "after" {
		t.Errorf("a guest beside stale sockets reads %v", u)
	}
}

func TestAttachBecomesAGuestIfTheServiceStopsMeanwhile(t *testing.T) {
	testkit.RealTime(t)
	m := newMachine(t)
	service := m.start()
	stopService := sync.OnceValue(service.Close)
	tool := m.attach(kv.PartFunc(func(ctx context.Context, n *kv.Node) error {
		if err := stopService(); err != nil {
			return err
		}
		return n.Set(ctx, []byte("key"), []byte("value"))
	}))
	if id := tool.Node().Status().ID; id != "n1" {
		t.Errorf("the command runs as %q, want the host itself", id)
	}
}

func TestAttachCreatesNoStore(t *testing.T) {
	m := newMachine(t)
	empty := m.options.Dir
	for _, dir := range []string{empty, filepath.Join(empty, "missing")} {
		m.options.Dir = dir
		m.refuses(kvhost.Attach, kv.ErrInvalid, "start the service first")
	}
	if files, err := os.ReadDir(empty); len(files) > 0 || err != nil {
		t.Errorf("Attach has left %v: %v", files, err)
	}
}

func TestStartWaitsForAGuest(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t)
		users := newUsers()
		must(t, m.start(users).Close())
		guest := m.attach(users)

		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		_, err := kvhost.Start(ctx, m.options)
		if !errors.Is(err, kv.ErrLocked) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a start with a deadline gets %v", err)
		}
		if !m.log.has("the start waits for its end") {
			t.Error("the start does not say what it waits for")
		}

		var work sync.WaitGroup
		defer work.Wait()
		work.Go(func() {
			synctest.Sleep(40 * time.Second)
			put(t, guest, users, user{ID: 1, Name: "by the guest"})
			must(t, guest.Close())
		})
		if u := get(t, m.start(users), users, 1); u.Name != "by the guest" {
			t.Errorf("the service reads %v", u)
		}
	})
}
