//go:build heavy

package kvctl

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/client"
	clustercmd "github.com/hessonite/kv/internal/kvctl/cluster"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvhttp/report"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

func TestStatusExits(t *testing.T) {
	testkit.Slow(t)
	atDesk(t, kvtest.NewGroup, 3, func(d *desk, c *kvtest.Cluster) {
		d.kvctl("status -wait settled", 0, "OK: Reads and writes work. Copies: 3, all in sync. "+
			"Backup: none.", "n2 replica in sync 0")
		var r kvhttp.ClusterReport
		if d.must(json.Unmarshal([]byte(d.kvctl("status -json", 0)), &r)); len(r.Nodes) != 3 {
			d.Errorf("got %+v", r)
		}
		d.kvctl("status -wait soon", 2, "choose serving")
		c.Kill(0)
		d.kvctl("status", 1, "ACT NOW: Reads and writes fail, because n1 is down.",
			"as n2 finds it")
		d.kvctl("status -wait serving", 0, "n1 died")
		d.kvctl("status", 4, "No answer from n1", "kvctl status -wait healthy")
		time.Sleep(10 * time.Minute)
		d.kvctl("status", 4, "No answer from n1", "kvctl forget n1")
		d.kvctl("status -wait insync -timeout 5s", 1, "Waiting: No answer", "gave up")
		d.kvctl("status -addr http://nobody", 3, "connection refused")
		d.kvctl("status -addr http://nobody -wait healthy -timeout 5s", 3, "trying again")
		d.env["KVCTL_TOKEN"] = "wrong-but-long-enough"
		d.kvctl("status -wait healthy", 3)
	})
}

// The nodes are in memory, so a restart that comes too early loses the key.
func TestStatusPacesARollingRestart(t *testing.T) {
	testkit.Slow(t)
	slow := func(t testing.TB, n int, _ ...kvtest.Option) *kvtest.Cluster {
		return kvtest.NewGroup(t, n,
			kvtest.WithOptions(func(_ int, o *kv.Options) { o.SyncBytesPerSecond = 256 << 10 }))
	}
	atDesk(t, slow, 2, func(d *desk, c *kvtest.Cluster) {
		for i := range 2000 {
			d.must(c.Node(0).Set(d.Context(), fmt.Append(nil, i), make([]byte, 1000)))
		}
		for i := range 2 {
			back := make(chan struct{})
			time.AfterFunc(300*time.Millisecond, func() { // a signal takes a moment
				defer close(back)
				c.Kill(i)
				time.Sleep(3 * time.Second)
				c.Restart(i)
			})
			d.kvctl("status -watch -wait insync", 0, "#-", "syncs from")
			select {
			case <-back:
			default:
				d.Error("the wait has ended before the node was back")
				<-back
			}
			d.serve(kvtest.ID(i), deskAdmin(c.Node(i)))
		}
		d.holds(c.Node(1), 2000)
	})
}

// statusOf answers with a report, after it has broken off that many requests.
func statusOf(r kvhttp.ClusterReport, failures int64) http.Handler {
	var calls atomic.Int64
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if calls.Add(1) <= failures {
			panic(http.ErrAbortHandler)
		}
		w.Header().Set(admin.Header, "1")
		_ = json.NewEncoder(w).Encode(r)
	})
}

func TestStatusChoosesAmongAddresses(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		d, good := newDesk(t), kvhttp.ClusterReport{Format: 1, By: "good", Serving: true}
		alone := kvhttp.ClusterReport{Format: 1, By: "alone", Quorum: &report.ClusterQuorum{}}
		d.serve("alone", statusOf(alone, 0))
		d.serve("hangs", http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			<-t.Context().Done()
		}))
		d.serve("later", statusOf(kvhttp.ClusterReport{Format: 2}, 0))
		d.kvctl("status", 1, "as alone", "NO LEADER")
		d.kvctl("status -addr http://later -watch", 3, "format 2")
		d.serve("good", statusOf(good, 0))
		d.kvctl("status -timeout 5s", 0, "as good")
		d.serve("good", statusOf(good, 5))
		d.kvctl("status -addr http://good -wait serving", 0, "trying again")
	})
}

func TestStatusWaitsForAProcessThatRuns(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		d, report := newDesk(t), kvhttp.ClusterReport{Format: 1, By: "slow", Serving: true}
		for host, nodesAfter := range map[string]time.Duration{"slow": 0, "hangs": time.Minute} {
			d.serve(host, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_ = http.NewResponseController(w).SetWriteDeadline(time.Time{})
				answer, after := any(report), 2*client.GetTimeout
				if strings.HasSuffix(r.URL.Path, "/nodes") {
					answer, after = []string{host}, nodesAfter
				}
				select {
				case <-time.After(after):
				case <-t.Context().Done():
				}
				w.Header().Set(admin.Header, "1")
				_ = json.NewEncoder(w).Encode(answer)
			}))
		}
		d.kvctl("status -addr http://slow", 0, "as slow")
		d.kvctl("status -addr http://hangs", 3, "deadline exceeded")
	})
}

func TestStatusFitsATerminal(t *testing.T) {
	for _, id := range []string{"n1", strings.Repeat("long-", 9), "\x1b[2J\nOK:"} {
		words := strings.Repeat(id+" is meant ", 9)
		text := clustercmd.StatusText(kvhttp.ClusterReport{
			Cluster: id, By: id,
			Problems: []report.Problem{{Text: words, Remedy: words, Command: "kvctl forget " + id}},
			Notices:  []report.Notice{{Text: words}},
			Work:     []report.ClusterWork{{Text: words, Percent: 1e9}, {Percent: -1}},
			Groups: []report.ClusterGroup{
				{Name: id, Members: []string{id}, SlotRanges: strings.Repeat("1,", 99)},
			},
			Nodes: []kvhttp.ClusterNode{{ID: id, Role: "replica", Text: "left its group",
				LagRecords: 1 << 40, DiskFreeBytes: 1<<63 - 1, CertExpires: new(time.Now())}},
			Quorum: &report.ClusterQuorum{Leader: id,
				Voters: []report.ClusterVoter{{ID: id, Addr: id}}},
			Events: []report.ClusterEvent{{Text: words}},
		})
		for line := range strings.SplitSeq(text, "\n") {
			if utf8.RuneCountInString(line) > console.Columns || line != console.Escape(line) {
				t.Errorf("%q", line)
			}
		}
	}
}

// A host has no logger by default, so the log's warning may reach nobody.
func TestStatusTellsOfAnOpenPort(t *testing.T) {
	testkit.RealTime(t)
	for list, open := range map[transport.Secret]bool{"": false, "plaintext": true} {
		d := &desk{T: t, env: map[string]string{"KVCTL_TOKEN": deskToken}}
		tcp, err := transport.ListenTCP("127.0.0.1:0",
			transport.TCPOptions{NodeID: "n1", Secret: list})
		d.must(err)
		defer tcp.Close()
		coordinator := cluster.NewMemory()
		defer coordinator.Close()
		n, err := kv.Open(t.Context(),
			kv.Options{ID: "n1", Transport: tcp, Coordinator: coordinator})
		d.must(err)
		defer n.Close()
		s := httptest.NewServer(deskAdmin(n))
		defer s.Close()
		page := httptest.NewRecorder()
		kvhttp.Status(n).ServeHTTP(page, httptest.NewRequest("GET", "/cluster", nil))
		// The exit status is 1, because no slot has an owner.
		for _, text := range []string{d.kvctl("status -addr "+s.URL, 1), page.Body.String()} {
			if strings.Contains(strings.Join(strings.Fields(text), " "), "without TLS") != open {
				t.Errorf("open: %v: %.3000s", open, text)
			}
		}
	}
}
