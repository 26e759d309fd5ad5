//go:build heavy

package kv_test

import (
	"errors"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/transport"
)

// A member of one cluster cannot open the directory of a member of another cluster.
func TestDirectoryOfAnotherCluster(t *testing.T) {
	testkit.RealTime(t)
	ctx := within(t, time.Minute)
	dir := t.TempDir()
	open := func(name string) error {
		c := cluster.NewMemory()
		defer c.Close()
		tr, err := transport.ListenTCP("127.0.0.1:0", transport.TCPOptions{NodeID: "a", ClusterID: name})
		must(t, err)
		defer tr.Close()
		n, err := kv.Open(ctx, kv.Options{ID: "a", Dir: dir, Transport: tr, Coordinator: c})
		if err == nil {
			must(t, n.Close())
		}
		return err
	}
	must(t, open("one"))
	if err := open("two"); !errors.Is(err, kv.ErrForeign) {
		t.Fatalf("as a node of another cluster: %v, want ErrForeign", err)
	}
	must(t, open("one"))
}
