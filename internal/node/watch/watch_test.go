package watch

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/node/config"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/lease"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/node/uplink"
	"github.com/hessonite/kv/internal/storage/memory"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/replica"
)

const testLogBytes = 64 << 10

var primaryID, replicaID = cluster.MemberID{Node: "p"}, cluster.MemberID{Node: "r"}

// granting is a coordinator with an empty view, which grants every lease.
type granting struct {
	cluster.Coordinator
	cluster.Keeper
}

func (granting) View() cluster.View   { return cluster.View{} }
func (granting) Lease() time.Duration { return time.Second }

func (granting) Beat(_ context.Context, b cluster.Beat) (cluster.Grant, error) {
	return cluster.Grant{Epoch: b.Epoch, For: time.Second}, nil
}

// primary is the Env of a group's primary, without a node. The test plays its one replica.
type primary struct {
	Env
	t    *testing.T
	term *insync.Term
	svc  *Service
}

// newPrimary returns a primary that has no lease yet. It needs a bubble.
func newPrimary(t *testing.T) *primary {
	g := cluster.Group{ID: cluster.GroupID{1}, Epoch: 1, Reign: cluster.NewReignID(), First: 1,
		Primary: primaryID, Members: []cluster.Member{
			{MemberID: primaryID, InSync: true}, {MemberID: replicaID, InSync: true}}}
	engine := memory.New(memory.Options{})
	if err := engine.SetHistory(cluster.History{Group: g.ID,
		Reigns: []cluster.Reign{{Epoch: g.Epoch, ID: g.Reign, First: g.First}}}); err != nil {
		t.Fatal(err)
	}
	cfg := &config.Config{ID: primaryID.Node, Engine: engine, LogBytes: testLogBytes,
		Coordinator: granting{}, Keeper: granting{}, Clock: clock.New(),
		Logger: hclog.NewNullLogger()}
	env := Env{Config: cfg, Engine: engine, State: state.New(cfg), Tasks: wait.NewTasks(),
		Log: replog.New(cfg.LogBytes, 0, false)}
	env.Link = uplink.New(cfg, env.State)
	env.Lease = lease.New(lease.Env{Config: cfg, State: env.State, Tasks: env.Tasks,
		Resetting: func() bool { return false },
		Resigning: func() bool { return false }, Granted: func() {}})
	t.Cleanup(func() {
		env.Tasks.Cancel()
		env.Tasks.Wait()
		_ = engine.Close()
	})
	term := insync.NewTerm(g, primaryID, env.Log, false, time.Now())
	term.Resume()
	env.State.Store(&state.Snapshot{Term: term,
		Machine: replica.Machine{State: replica.Primary, Group: g.ID, Epoch: g.Epoch}})
	return &primary{Env: env, t: t, term: term, svc: New(env)}
}

func (p *primary) getLease() {
	p.Tasks.Go(func(ctx context.Context) { _ = p.Lease.Run(ctx) })
	synctest.Wait()
}

// write appends an entry, which is not committed yet.
func (p *primary) write(key string, size int) cluster.LSN {
	p.t.Helper()
	r := record.Record{Slot: cluster.KeySlot([]byte(key)), Key: []byte(key),
		Value: make([]byte, size)}
	lsn, err := p.Log.Append(p.term.Epoch, []record.Record{r})
	if err != nil {
		p.t.Fatal(err)
	}
	return lsn
}

// commit lets the replica acknowledge the log up to lsn.
func (p *primary) commit(lsn cluster.LSN) { p.term.Ack(replicaID, lsn, time.Now()) }

// consumer is what a watch has yielded so far.
type consumer struct {
	keys []string
	err  error
}

func (p *primary) watch(ctx context.Context, prefix string, from Position) *consumer {
	c := &consumer{}
	go func() {
		for e, err := range p.svc.Watch(ctx, []byte(prefix), from, Options{}) {
			if c.err = err; err == nil {
				c.keys = append(c.keys, string(e.Key))
			}
		}
	}()
	synctest.Wait()
	return c
}

// wantKeys checks that the watch runs, and has yielded exactly these keys.
func (c *consumer) wantKeys(t *testing.T, keys ...string) {
	t.Helper()
	if synctest.Wait(); c.err != nil || !slices.Equal(c.keys, keys) {
		t.Fatalf("the watch has yielded %q and %v, want %q", c.keys, c.err, keys)
	}
}

func TestWatchShowsOnlyWhatIsCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPrimary(t)
		p.getLease()
		c := p.watch(t.Context(), "a", Position{From: FromStart})
		first, other, last := p.write("a1", 1), p.write("b", 1), p.write("a2", 1)
		c.wantKeys(t)
		p.commit(first)
		c.wantKeys(t, "a1")
		p.commit(other)
		c.wantKeys(t, "a1")
		p.commit(last)
		c.wantKeys(t, "a1", "a2")
	})
}

func TestWatchShowsNothingWithoutTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPrimary(t)
		p.commit(p.write("a", 1))
		c := p.watch(t.Context(), "", Position{From: FromStart})
		c.wantKeys(t)
		p.getLease()
		c.wantKeys(t, "a")
	})
}

func TestWatchBehindTheLogHasAGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPrimary(t)
		p.getLease()
		old := Position{From: FromVersion, Version: p.term.Version(p.write("old", 1))}
		for range 16 {
			p.commit(p.write("filler", testLogBytes/8))
		}
		c := p.watch(t.Context(), "", old)
		gap, ok := errors.AsType[*GapError](c.err)
		if !ok || len(c.keys) > 0 {
			t.Fatalf("the watch has yielded %q and %v, want only a gap", c.keys, c.err)
		}
		p.commit(p.write("new", 1))
		p.watch(t.Context(), "", gap.Resume).wantKeys(t, "new")
	})
}

func TestWatchEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPrimary(t)
		p.getLease()
		p.commit(p.write("before", 1))
		ctx, cancel := context.WithCancelCause(t.Context())
		c := p.watch(ctx, "", Position{From: FromNow})
		c.wantKeys(t)
		if p.svc.idle.dispatcher == nil {
			t.Fatal("the watch is not idle")
		}
		cause := errors.New("the caller has left")
		cancel(cause)
		if synctest.Wait(); !errors.Is(c.err, cause) {
			t.Errorf("the watch ended with %v, want %v", c.err, cause)
		}
		if p.svc.idle.dispatcher != nil {
			t.Error("the dispatcher has outlived its last watch")
		}
	})
}
