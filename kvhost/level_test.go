//go:build heavy

package kvhost

import (
	"bytes"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/internal/testing/compat"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/transport"
)

// upgraded starts this release on the directories of an earlier one. Only a raises the level.
func (c *hosts) upgraded(release compat.Release, raiseAfter time.Duration) {
	c.Helper()
	release.Unpack(c.T, "closed", c.dir)
	was := release.State(c.T, "closed")
	time.Sleep(time.Until(was.Written))
	c.adjust = func(o *Options) {
		if o.Cluster, o.Peers = was.Cluster, was.Peers; o.ID == "a" {
			o.RaiseLevelAfter = raiseAfter
		}
		private.Of(&o.Node).Disk.Small = false
	}
	c.start("a", "b", "c")
}

// pretend lets a host say that it knows only the level before this one, until the flag is cleared.
func (c *hosts) pretend(id cluster.NodeID) *atomic.Bool {
	var old atomic.Bool
	old.Store(true)
	field := func(level uint32) []byte { return fmt.Appendf(nil, `"MaxLevel":%d`, level) }
	c.net.Intercept(func(from, _ cluster.NodeID, _ transport.Protocol, f *transport.Frame) (
		pass transport.Verdict,
	) {
		if from == id && old.Load() {
			f.Body = bytes.Replace(f.Body, field(cluster.MaxLevel), field(cluster.MaxLevel-1), 1)
		}
		return pass
	})
	return &old
}

// oldCaller connects to host a as a program that knows a level. get reads a key that does not exist.
func (c *hosts) oldCaller(id cluster.NodeID, knows uint32) (get func() error, leave func()) {
	c.Helper()
	end, err := c.net.Listen(transport.MemoryOptions{NodeID: id, ClusterID: c.options("a").Cluster})
	must(c.T, err)
	c.Cleanup(func() { _ = end.Close() })
	a := transport.Peer{ID: "a", Addr: c.up["a"].cfg.Advertise}
	s, err := end.Dial(c.Context(), a, wire.ProtoRequest)
	must(c.T, err)
	return func() error {
		var head, body codec.Encoder
		head.U8(1) // a read, with neither a time-out nor a view
		head.U64(0)
		head.U64(0)
		head.U64(uint64(knows)<<56 | 1)
		request.PutReadOptions(&body, request.ReadOptions{})
		body.Bytes([]byte("nothing"))
		must(c.T, s.Send(c.Context(), transport.Frame{Head: head.B, Body: body.B}))
		f, err := s.Recv(c.within(time.Minute))
		must(c.T, err)
		return wire.ReadError(&codec.Decoder{B: f.Body[1:]})
	}, func() { must(c.T, s.Close()) }
}

// levelAfter waits, and checks the level and what host a says about it.
func (c *hosts) levelAfter(d time.Duration, level uint32, state string) {
	c.Helper()
	time.Sleep(d)
	got, says := c.up["a"].Node().View().Level, c.up["a"].Status().Upgrade
	if got != level || !strings.Contains(says, state) || state == "" && says != "" {
		c.Fatalf("level %d, %q; want %d, %q", got, says, level, state)
	}
}

func TestLevelRisesAfterAnUnbrokenTime(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		const s, was, counts = time.Second, feature.Floor, "hosts can run v0.9, but no release before"
		old := c.pretend("b")
		c.upgraded("97ee58f1", 10*s)
		c.levelAfter(12*s, was, `"b" runs an older release`)
		old.Store(false)
		c.levelAfter(7*s, was, counts)

		c.net.Isolate("c")
		c.levelAfter(6*s, was, `"c" does not answer`)
		c.net.Heal()
		c.levelAfter(9*s, was, counts)

		get, leave := c.oldCaller("worker", was)
		fails(c.T, get(), kv.ErrNotFound)
		c.levelAfter(12*s, was, `"worker" makes requests`)
		leave()
		c.levelAfter(7*s, was, counts)

		get, leave = c.oldCaller("job", was) // it comes and goes between two surveys
		fails(c.T, get(), kv.ErrNotFound)
		leave()
		c.levelAfter(9*s, was, counts)
		c.levelAfter(6*s, cluster.MaxLevel, "")
	})
}

// A host may have run the older release between two surveys.
func TestRestartIsAgainstRaising(t *testing.T) {
	found := func(id cluster.NodeID, inc cluster.Incarnation) survey.Result {
		return survey.Result{Answers: map[cluster.NodeID]survey.Answer{
			id: {Node: survey.Node{MaxLevel: cluster.MaxLevel, Incarnation: inc}}}}
	}
	if againstRaising(found("a", 2), found("a", 1), time.Second) == "" {
		t.Error("a restart goes unnoticed")
	}
	if why := againstRaising(found("a#2", 2), found("a#2", 1), time.Second) +
		againstRaising(found("d", 2), found("a", 1), time.Second); why != "" {
		t.Errorf("a new node or host: %s", why)
	}
}

func TestOldProgramsAreRefused(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		tooOld := func(err error, level uint32) {
			c.Helper()
			want := fmt.Sprint("too old: the cluster is at feature level ", level)
			if !strings.Contains(err.Error(), want) || request.IsRefusal(err) {
				c.Errorf("got %v", err)
			}
		}
		c.upgraded("97ee58f1", 0)
		previous, _ := c.oldCaller("previous", feature.Floor)
		earlier, _ := c.oldCaller("earlier", feature.Floor-1)
		unnamed, _ := c.oldCaller("unnamed", 0)
		fails(c.T, previous(), kv.ErrNotFound)
		tooOld(earlier(), feature.Floor)
		tooOld(unnamed(), feature.Floor)

		c.levelAfter(5*time.Second, feature.Floor, "")
		must(c.T, c.up["a"].proposeLevel())
		c.levelAfter(time.Second, cluster.MaxLevel, "")
		tooOld(previous(), cluster.MaxLevel)
		w, _ := c.worker()
		must(c.T, w.Node().Set(c.within(time.Minute), []byte("k"), nil))

		c.pretend("b")
		time.Sleep(3 * time.Second)
		if c.up["a"].contact("b").answers() || !c.up["a"].contact("c").answers() {
			c.Error("only the old host should count as silent")
		}
	})
}

// v0.9 refuses a directory whose format is above its own, and would misread one of level 12.
func TestDirectoryLetsV09InOnlyAtTheFloor(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		const lastOfV09 = 7
		c.upgraded("28c69b64", 0)
		for _, want := range []int{lastOfV09, lastOfV09 + 1} {
			time.Sleep(6 * time.Second) // until all have told their levels
			if o, err := readOwner(c.options("b").Dir); err != nil || o.Format != want {
				c.Errorf("got the format %d, want %d: %v", o.Format, want, err)
			}
			must(c.T, c.up["a"].proposeLevel())
		}
	})
}
