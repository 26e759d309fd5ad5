package main

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvhost"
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

func TestRecoverAsksFirst(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l.Close()
	dir, addr := t.TempDir(), l.Addr().String()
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
