//go:build heavy && linux

package attach

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/compat"
	"github.com/hessonite/kv/internal/testing/dircopy"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtable"
)

const startFirst = "start the service first"

func inBubble(t *testing.T, name string, f func(*machine)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { f(newMachine(t)) })
	})
}

// stopAfterOneUser runs a service that stores Ann, and stops it.
func (m *machine) stopAfterOneUser(users *kvtable.Table[user]) {
	m.Helper()
	h := m.start(users)
	put(m.T, h, users, user{ID: 1, Name: "Ann"})
	must(m.T, h.Close())
}

// A service with the same parts then does each piece of work in the same time.
func TestAGuestLeavesTheBackgroundWorkToTheService(t *testing.T) {
	testkit.Slow(t)
	check := func(m *machine, hasHappened func(*kvhost.Host) bool, parts ...kv.Part) {
		m.Helper()
		guest := m.attach(parts...)
		synctest.Sleep(3 * time.Minute)
		if hasHappened(guest) {
			m.Error("the guest has done it")
		}
		must(m.T, guest.Close())
		service := m.start(parts...)
		synctest.Sleep(3 * time.Minute)
		if !hasHappened(service) {
			m.Error("the service has not done it")
		}
	}
	inBubble(t, "migration", func(m *machine) {
		m.stopAfterOneUser(newUsers())
		users, _ := withFillPlan()
		check(m, func(h *kvhost.Host) bool { return get(m.T, h, users, 1).Plan != "" }, users)
	})
	inBubble(t, "check", func(m *machine) {
		late := time.Now().Add(30 * day)
		m.stopAfterOneUser(expiringAt(late.Add(-day), 0))
		isLonger := func(h *kvhost.Host) bool { return expiryOf(m.T, h, 1).Equal(late) }
		check(m, isLonger, expiringAt(late, 0))
	})
	inBubble(t, "Expires.N", func(m *machine) {
		early := time.Now().Add(10 * day)
		newer := expiringAt(early, 1)
		must(m.T, m.start(newer).Close())
		m.stopAfterOneUser(expiringAt(early.Add(day), 0)) // a rollback
		check(m, func(h *kvhost.Host) bool { return expiryOf(m.T, h, 1).Equal(early) }, newer)
	})
	inBubble(t, "schedule", func(m *machine) {
		must(m.T, m.start().Close())
		ticks := kvqueue.New[string]("ticks", kvqueue.Options{})
		check(m, func(h *kvhost.Host) bool {
			keys, err := h.Node().Count(m.Context(), []byte("kvqueue/ticks/"))
			must(m.T, err)
			return keys > 0
		}, kvqueue.Periodic(ticks, "tick", kvqueue.Schedule{Every: time.Minute}, ""))
	})
}

func TestAGuestTakesNoStepThatARollbackCannotUndo(t *testing.T) {
	testkit.Slow(t)
	// refusesUntilStart also checks that the refusal has left the release before able to write.
	refusesUntilStart := func(m *machine, before, next *kvtable.Table[user], reason string) {
		m.Helper()
		m.refuses(kvhost.Attach, kvtable.ErrSchema, reason+"; "+startFirst, next)
		guest := m.attach(before)
		put(m.T, guest, before, user{ID: 2, Name: "Bob"})
		must(m.T, guest.Close())
		must(m.T, m.start(next).Close())
		m.attach(next)
	}
	inBubble(t, "fence", func(m *machine) {
		before, _ := withFillPlan()
		m.stopAfterOneUser(before)
		next := usersWith(kvtable.Options[user]{Requires: []string{"fill-plan"}})
		refusesUntilStart(m, before, next, "for the first time")
	})
	inBubble(t, "rank", func(m *machine) {
		before := newUsers()
		m.stopAfterOneUser(before)
		refusesUntilStart(m, before, expiringAt(time.Now().Add(day), 1), "ExpiresVersion")
	})
	inBubble(t, "repair", func(m *machine) {
		before, _ := withNameIndex(strings.ToUpper)
		m.stopAfterOneUser(before)
		next, _ := withNameIndex(strings.ToLower)
		refusesUntilStart(m, before, next, `repair the index "name"`)
	})
	inBubble(t, "a check that kvctl has requested", func(m *machine) {
		must(m.T, m.start(newUsers()).Close())
		h := m.attach()
		must(m.T, h.Node().Set(m.Context(), layout.Request(), nil))
		must(m.T, h.Close())
		m.refuses(kvhost.Attach, kvtable.ErrSchema, "kvctl has written; "+startFirst, newUsers())
	})
}

func TestAGuestDoesNotRaiseTheLevel(t *testing.T) {
	testkit.Slow(t)
	unpack := func(m *machine, r compat.Release) {
		r.Unpack(m.T, "lone-closed", m.options.Dir)
		synctest.Sleep(time.Until(r.State(m.T, "lone-closed").Written.Add(10 * time.Second)))
	}
	inBubble(t, "v0.9", func(m *machine) {
		unpack(m, "5c345e8c")
		guests := kvtable.New("guests", func(u user) kvtable.Key { return kvtable.K(u.ID) })
		m.options.RaiseLevelAfter = time.Second
		guest := m.attach(guests)
		put(m.T, guest, guests, user{ID: 1})
		synctest.Sleep(time.Minute)
		if level := guest.Node().View().Level; level != 11 {
			m.Errorf("the level is %d, want that of v0.9", level)
		}
		must(m.T, guest.Close())
		kvtable.NewMigration("next", guests, guests.Put)
		m.refuses(kvhost.Attach, kvtable.ErrSchema, "raise the feature level", guests)
	})
	inBubble(t, "below the floor", func(m *machine) {
		unpack(m, "3797848a")
		owner := filepath.Join(m.options.Dir, "host.json")
		before, err := os.ReadFile(owner)
		must(m.T, err)
		m.refuses(kvhost.Attach, kv.ErrInvalid, startFirst)
		if after, err := os.ReadFile(owner); !bytes.Equal(after, before) {
			m.Errorf("host.json has changed to %s: %v", after, err)
		}
	})
	inBubble(t, "a copy of a running host", func(m *machine) {
		m.start()
		original := m.options.Dir
		m.options.Dir = m.TempDir()
		copyAsAUser(m.T, original, m.options.Dir)
		m.refuses(kvhost.Attach, kv.ErrInvalid, "not closed; "+startFirst)
		must(m.T, m.start().Close())
		m.attach()
	})
}

// copyAsAUser copies a directory so that the store can tell that its files are copies. Package
// dircopy hides that from it, by changing the small files that name their own identity.
func copyAsAUser(t *testing.T, from, to string) {
	must(t, dircopy.Copy(from, to))
	files, err := testkit.FilesIn(from)
	must(t, err)
	for _, path := range files {
		info, err := os.Stat(path)
		must(t, err)
		if info.Size() > 64<<10 {
			continue
		}
		content, err := os.ReadFile(path)
		must(t, err)
		must(t, os.WriteFile(filepath.Join(to, strings.TrimPrefix(path, from)), content, 0o600))
	}
}
