//go:build heavy

package kvctl

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testport"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

// startOnce runs the only peer of a cluster. It returns the generation and the number of starts.
func startOnce(t *testing.T, dir, addr string) (cluster.ID, int64) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	h, err := kvhost.Open(ctx, kvhost.Options{
		Cluster: "orders", ID: "a", Dir: dir, Peers: []string{"a=" + addr},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	if err := h.Ready(ctx); err != nil {
		t.Fatal(err)
	}
	starts, err := h.Node().Add(ctx, []byte("starts"), 1)
	if err != nil {
		t.Fatal(err)
	}
	return h.Coordinator().Status().Generation, starts
}

func expect(t *testing.T, status int, says, input string, args ...string) {
	t.Helper()
	var out strings.Builder
	got := run(t.Context(), args, strings.NewReader(input), &out, &out)
	if got != status || !strings.Contains(out.String(), says) {
		t.Errorf("%q: status %d, want %d and %q:\n%s", args, got, status, says, &out)
	}
}

func TestRecoverChecksBeforeItAsks(t *testing.T) {
	t.Chdir(t.TempDir())
	kvtest.Bubble(t, func(t *testing.T) {
		d, network := newDesk(t), transport.NewNetwork()
		open := func(id cluster.NodeID) *consensus.Coordinator {
			o := consensus.Options{ID: string(id), Dir: string(id), Transport: network.Node(id),
				Voter: id != "a", Peers: []consensus.Peer{{ID: "a", Addr: "mem://a"}}}
			c, err := consensus.Open(t.Context(), o)
			d.must(err)
			t.Cleanup(func() { c.Close(); o.Transport.Close() })
			return c
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		a, b := open("a"), open("b")
		d.must(a.AddVoter(ctx, consensus.Peer{ID: "b", Addr: "mem://b"}))
		never := meanwhile(func() { t.Error("it has asked") })
		d.typing(never, "recover -dir b", 1, "in use")
		d.must(errors.Join(a.Close(), b.Close()))
		network.Kill("b")
		d.typing(never, "recover -dir nowhere", 1, "nowhere")
		d.typing(never, "recover -dir b", 2, "give -id")
		d.typing(never, "recover -dir b -id c", 2, "give -id")
		d.must(os.Truncate("a/raft.db", 10000))
		d.typing(never, "recover -dir a -id a", 1, "damaged")

		d.kvctl("recover -dir b -id b -yes", 0, "voters a, b", "Recovered")
		snapshot := d.glob("b/snapshots/*/state.bin", 1)[0]
		d.flip(snapshot)
		d.kvctl("verify b", 1, "damaged")
		d.flip(snapshot)
		if voters, err := open("b").Voters(ctx); err != nil || len(voters) != 1 {
			t.Fatal(voters, err)
		}
	})
}

func TestRecoverAsksFirst(t *testing.T) {
	testkit.Slow(t)
	dir, addr := t.TempDir(), testport.Addr(t)
	first, _ := startOnce(t, dir, addr)
	expect(t, 1, "nothing was changed", "", "recover", "-dir", dir)
	expect(t, 1, "nothing was changed", "no\n", "recover", "-dir", dir)
	if generation, _ := startOnce(t, dir, addr); generation != first {
		t.Fatal("recovered without a yes")
	}
	expect(t, 0, `Keep "data"`, "yes\r\n", "recover", "-dir", dir)
	if generation, starts := startOnce(t, dir, addr); generation == first || starts != 3 {
		t.Errorf("generation %v after %v, %d starts", generation, first, starts)
	}
}

func TestArguments(t *testing.T) {
	expect(t, 0, "Usage", "", "help")
	expect(t, 0, "Usage", "", "recover", "-h")
	expect(t, 2, "no command", "")
	expect(t, 2, "unknown command", "", "recovr")
	expect(t, 2, "after -dir", "", "recover", "data")
	expect(t, 1, "not the directory of a host", "", "recover", "-yes", "-dir", t.TempDir())
}
