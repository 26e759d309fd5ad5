//go:build heavy

package consensus_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/transport"
)

// After Recover, all decisions are in one snapshot. If that is damaged, the voter must not go on
// with an earlier one, or with none.
func TestDamagedSnapshotIsNotPassedOver(t *testing.T) {
	for _, recoveries := range []int{1, 2} {
		for _, file := range []string{"meta.json", "state.bin"} {
			t.Run(fmt.Sprint(file, " of snapshot ", recoveries), func(t *testing.T) {
				dir := t.TempDir()
				synctest.Test(t, func(t *testing.T) { damageSnapshot(t, dir, recoveries, file) })
			})
		}
	}
}

func damageSnapshot(t *testing.T, dir string, recoveries int, file string) {
	o := consensus.Options{ID: "a", Dir: dir, Transport: transport.NewNetwork().Node("a"),
		Peers: []consensus.Peer{{ID: "a", Addr: "mem://a"}}}
	defer o.Transport.Close()
	var older []string
	snapshots := func() []string {
		all, _ := filepath.Glob(filepath.Join(dir, "snapshots", "*"))
		return all
	}
	for i := range recoveries {
		c, err := consensus.Open(t.Context(), o)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		_, err = c.Propose(t.Context(), cluster.Announce{Node: cluster.NodeInfo{
			ID: cluster.NodeID(fmt.Sprint("n", i)), Incarnation: 1, Store: cluster.NewStoreID()}})
		older = snapshots()
		if err := errors.Join(err, c.Close(), consensus.Recover(t.Context(), o)); err != nil {
			t.Fatal(err)
		}
	}
	newest := slices.DeleteFunc(snapshots(),
		func(s string) bool { return slices.Contains(older, s) })
	path := filepath.Join(newest[0], file)
	if err := errors.Join(os.Rename(path, path+".aside"), os.Symlink(file, path)); err != nil {
		t.Fatal(err)
	}
	// A call that the system refuses is no damage: an operator would give up a sound directory.
	_, err := consensus.Open(t.Context(), o)
	if err == nil || errors.Is(err, consensus.ErrDamaged) {
		t.Fatalf("Open, while the file cannot be opened: %v", err)
	}
	if err := errors.Join(os.Rename(path+".aside", path), os.Truncate(path, 10)); err != nil {
		t.Fatal(err)
	}
	c, err := consensus.Open(t.Context(), o)
	if err == nil {
		defer c.Close()
	}
	if !errors.Is(err, consensus.ErrDamaged) {
		t.Fatalf("Open: %v, want ErrDamaged", err)
	}
	if err := consensus.Recover(t.Context(), o); !errors.Is(err, consensus.ErrDamaged) {
		t.Errorf("Recover: %v, want ErrDamaged", err)
	}
}
