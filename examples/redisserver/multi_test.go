package main

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/examples/redisserver/internal/peers"
	"github.com/hessonite/kv/examples/redisserver/internal/resp"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

const (
	queuedReply  = "+QUEUED\r\n"
	changedReply = "*-1\r\n"
)

// dialog is a connection without a socket, so that time can be virtual.
type dialog struct {
	t    *testing.T
	c    *client
	conn recorder
}

func newDialog(t *testing.T, s *server) *dialog {
	d := &dialog{t: t}
	d.c = s.newClient(&d.conn)
	t.Cleanup(d.c.disarm)
	return d
}

// say runs commands, with semicolons between them, and returns the last reply.
func (d *dialog) say(script string) string {
	for line := range strings.SplitSeq(script, ";") {
		var args [][]byte
		for _, w := range strings.Fields(line) {
			args = append(args, []byte(w))
		}
		d.conn.answers.Reset()
		d.c.run(args)
		_ = d.c.Flush() // a buffer does not fail
	}
	return d.conn.answers.String()
}

// want checks how the last reply begins.
func (d *dialog) want(script, reply string) {
	d.t.Helper()
	if got := d.say(script); !strings.HasPrefix(got, reply) {
		d.t.Errorf("%.100s: %.200q, want %q", script, got, reply)
	}
}

// integers returns the integers in a reply.
func integers(reply string) (all []int64) {
	for _, l := range strings.Fields(reply) {
		if n, err := resp.ParseInt([]byte(strings.TrimPrefix(l, ":"))); err == nil {
			all = append(all, n)
		}
	}
	return all
}

func TestWatchedKeys(t *testing.T) {
	onAPrimary(t, func(t *testing.T, s *server) {
		d, other := newDialog(t, s), newDialog(t, s)
		for i, tt := range []struct{ before, meanwhile, want string }{
			{"ping", "del K", "*1"},
			{"set K 1; del K", "get K", "*1"},
			{"set K 1 ex 100", "setnx K 2", "*1"},
			{"set K 1 pxat 1", "ping", "*1"},
			{"set K 1 px 500", "ping", changedReply},
			{"set K 1", "set K 1", changedReply},
			{"ping", "set K 1", changedReply},
			{"ping", "set K 1 px 500", changedReply},
			{"ping", "set K 1; del K", changedReply},
			{"set K 1; del K", "set K 1; getdel K", changedReply},
			{"ping", "multi; set K 1; del K; exec", changedReply},
		} {
			own := strings.NewReplacer("K", fmt.Sprint("k", i)).Replace
			d.want(own(tt.before+"; watch K"), okReply)
			other.say(own(tt.meanwhile))
			time.Sleep(time.Second)
			d.want(own("multi; set {K}x 1; exec"), tt.want)
			d.want(own("exists {K}x"), fmt.Sprint(":", btoi(tt.want != changedReply)))
		}
	})
}

// Nobody sees a part of a transaction, and none loses the write of another or of a program.
func TestTransactionsAreIsolated(t *testing.T) {
	t.Parallel()
	const rounds = 200
	for _, args := range [][]string{nil, {"-dir", t.TempDir()}} {
		s := opened(t, args...)
		newDialog(t, s).want("mset a 0 b 0 n 0", okReply)
		var all sync.WaitGroup
		for _, script := range slices.Repeat([]string{
			"multi; incr a; decr b; incr n; exec", "multi; get a; get b; exec", "mget a b",
			"multi; get a; get b; set x 1; exec",
		}, 2) {
			d := newDialog(t, s)
			all.Go(func() {
				for range rounds {
					got := d.say(script)
					if n := integers(got); len(n) < 2 || n[0] != -n[1] {
						t.Errorf("%s: %q", script, got)
						return
					}
				}
			})
		}
		for range rounds {
			if _, err := s.node.Add(t.Context(), []byte("n"), 1); err != nil {
				t.Error(err)
			}
		}
		all.Wait()
		newDialog(t, s).want("get n", bulkOf(fmt.Sprint(3*rounds)))
	}
}

// A write between the reads of a transaction and its batch makes it run again.
func TestTransactionRunsAgain(t *testing.T) {
	onAPrimary(t, func(t *testing.T, s *server) {
		d := newDialog(t, s)
		d.want("multi; get {t}a; incr {t}n", queuedReply)
		meddle := sync.OnceFunc(func() { wantReply(t, s, okReply, "set", "{t}a", "new") })
		get := *commands["get"]
		get.run = func(c *client, args [][]byte) {
			cmdGet(c, args)
			meddle()
		}
		d.c.multi.calls[0].cmd = &get
		d.want("exec", "*2\r\n"+bulkOf("new")+":1\r\n")
		if got := d.c.counts; got != (counts{hits: 1}) {
			t.Errorf("both tries were counted: %+v", got)
		}
	})
}

// No client can take back the SET of a watched, absent key while EXEC runs.
func TestDeleteWaitsForExec(t *testing.T) {
	onAPrimary(t, func(t *testing.T, s *server) {
		for _, remove := range []string{"del a", "del a a", "getdel a", "rename a {a}b"} {
			d, other, done := newDialog(t, s), newDialog(t, s), make(chan string, 1)
			d.want("watch a; multi; get a", queuedReply)
			get := *commands["get"]
			get.run = func(*client, [][]byte) {
				go func() { done <- other.say("set a 1;" + remove) }()
				if time.Sleep(time.Second); len(done) > 0 {
					t.Errorf("%s has not waited", remove)
				}
			}
			d.c.multi.calls[0].cmd = &get
			d.want("exec", changedReply)
			<-done
		}
	})
}

// Whenever the primary dies or hands over, a transaction happens wholly or not at all, and as its
// reply says.
func TestFailoverDuringExec(t *testing.T) {
	unconfirmed := 0
	for i := range 12 {
		synctest.Test(t, func(t *testing.T) {
			g := kvtest.NewGroup(t, 3,
				kvtest.WithNetwork(transport.NewNetwork(transport.WithLatency(time.Millisecond))))
			d, done, last := newDialog(t, serverOn(t, g.Node(0))), int64(0), ""
			var writer sync.WaitGroup
			writer.Go(func() {
				for ; ; done++ {
					if last = d.say("multi; incr {t}a; incr {t}b; exec"); last[0] != '*' {
						return
					}
				}
			})
			time.Sleep(10*time.Millisecond + time.Duration(i)*190*time.Microsecond)
			if i%3 > 0 {
				g.Kill(0)
			} else if err := g.Node(0).HandOver(t.Context(), ""); err != nil {
				t.Fatal(err)
			}
			writer.Wait()
			open := btoi(strings.HasPrefix(last, "-UNCONFIRMED"))
			unconfirmed += open
			n := integers(ask(serverOn(t, g.Node(g.Primary())), "mget", "{t}a", "{t}b"))
			if len(n) != 2 || n[0] != n[1] || n[0] < done || n[0] > done+int64(open) {
				t.Errorf("case %d: %v after %d transactions and %q", i, n, done, last)
			}
		})
	}
	if unconfirmed == 0 {
		t.Error("no primary died during an EXEC")
	}
}

// After a WATCH that failed, go-redis sends no UNWATCH, and its pool passes the connection on. Who
// watches nothing expects no null from EXEC. With ioredis it would even look like success.
func TestExecAfterAFailedWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := kvtest.NewGroup(t, 1)
		s := serverOn(t, g.Node(0))
		plain, watching := newDialog(t, s), newDialog(t, s)
		g.CutCoordinator(0, true)
		g.WaitState(0, replica.Fenced)
		plain.want("watch a", "-CLUSTERDOWN")
		watching.want("watch a", "-CLUSTERDOWN")
		g.CutCoordinator(0, false)
		g.WaitState(0, replica.Primary)
		plain.want("multi; incr b; exec", "-EXECABORT")
		watching.want("watch b; multi; incr b; exec", changedReply)
		plain.want("multi; incr b; exec", "*1\r\n:1\r\n")
	})
}

func serverOn(t *testing.T, n *kv.Node) *server {
	s := &server{cfg: config{id: n.Status().ID, bootstrap: true}, node: n, ctx: t.Context(),
		log: hclog.NewNullLogger()}
	s.turns.open()
	return s
}

// knowing returns a directory that has learned the client address of one server.
func knowing(t *testing.T, id cluster.NodeID, clients string) *peers.Directory {
	network := transport.NewNetwork()
	open := func(end transport.Transport, clients string) *peers.Directory {
		d := peers.NewDirectory(end, clients, hclog.NewNullLogger())
		t.Cleanup(func() { d.Close(); end.Close() })
		return d
	}
	there := network.Node(id)
	open(there, clients).Serve()
	d := open(network.Node("self"), "")
	d.Follow(oneView{view: cluster.View{
		Nodes: map[cluster.NodeID]cluster.NodeInfo{id: {Addr: there.Addr()}},
	}}, "self")
	synctest.Wait()
	return d
}

// oneView is a coordinator whose view never changes.
type oneView struct {
	cluster.Coordinator
	view cluster.View
}

func (c oneView) Watch(context.Context) iter.Seq[cluster.View] {
	return slices.Values([]cluster.View{c.view})
}

func TestTransactionAtAReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, follower := inGroup(t)
		other := serverOn(t, follower)
		other.readStale = []kv.ReadOption{kv.LocalOnly(), kv.Stale(time.Minute)}
		other.peers = knowing(t, "n1", "[::1]:7001")
		wantReply(t, s, okReply, "set", "a", "1")
		const moved = "-MOVED 15495 ::1:7001\r\n"
		d := newDialog(t, other)
		d.want("watch a", moved)
		d.want("multi; get a", moved)
		d.want("exec", "-EXECABORT")
		d.want("readonly; multi; get a; exec", "*1\r\n"+bulkOf("1"))
		d.want("multi; get a; incr a", moved)
	})
}

// What is too much, or cannot be isolated, is refused, and nothing of it happens.
func TestRefusedTransactions(t *testing.T) {
	t.Parallel()
	d := newDialog(t, opened(t, "-maxmemory", "16000000"))
	many := func(n int, format string) string {
		var b strings.Builder
		for i := range n {
			fmt.Fprintf(&b, format, i)
		}
		return b.String()
	}
	d.want("setrange big 4000000 x", ":4000001")
	const before, after = "-" + discarded + " previous", "-" + discarded + ": too much"
	for _, tt := range [][2]string{
		{"flushall;", before}, {"dbsize;", before}, {"hello 3;", before},
		{many(maxQueued, "echo %d;"), before},
		{many(kv.MaxBatchOps, "set k%d 1;"), after},
		{many(40, "copy big k%d;"), after},
		{strings.Repeat("get big;", 40), after},
		{many(5, "copy big k%d;"), "-OOM"},
	} {
		d.want("multi; set a 1; client setname x;"+tt[0]+"exec", tt[1])
		d.want("dbsize", ":1\r\n")
		d.want("client getname", "$-1")
	}
	d.say("multi")
	for large := make([]byte, 40<<20); len(d.c.multi.calls) < 2 && !d.c.multi.spoiled; {
		d.c.run([][]byte{[]byte("echo"), large})
	}
	if d.say("ping"); len(d.c.multi.calls) > 0 {
		t.Error("the queue is kept beyond its limit")
	}
	d.want("discard; watch"+many(maxWatched+1, " k%d"), "-ERR a connection watches at most")
	d.want("multi; set a 1; exec", changedReply)
}

// SETs in a pipeline take a path of their own, which must not lead past the queue.
func TestPipelinedTransaction(t *testing.T) {
	got := hears(t, start(t).addr, "set a 1\nmulti\nset a 2\nset a 3\ndiscard\nget a\nquit\n")
	if got != okReply+okReply+queuedReply+queuedReply+okReply+bulkOf("1")+okReply {
		t.Errorf("%q", got)
	}
}

func FuzzFloat(f *testing.F) {
	f.Add([]byte("0.1"), []byte("-0x1p3"))
	f.Add([]byte("1e999999999"), []byte("-infinity"))
	f.Fuzz(func(t *testing.T, a, b []byte) {
		if sum, fault := addFloats(a, b); fault == "" && parseFloat(sum) == nil {
			t.Errorf("the sum %q is no number", sum)
		}
	})
}
