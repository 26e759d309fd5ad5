package main

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv/examples/redisserver/internal/peers"
	"github.com/hessonite/kv/internal/testing/testport"
	"github.com/hessonite/kv/transport"
)

// votersAt are the IDs of the voters as a server tells them.
func votersAt(t *testing.T, peer string) (ids []string) {
	t.Helper()
	end, err := transport.ListenTCP("127.0.0.1:0", transport.TCPOptions{NodeID: "test", ClusterID: "redisserver"})
	if err != nil {
		t.Fatal(err)
	}
	defer end.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	d := peers.NewDirectory(end, "127.0.0.1:1", hclog.NewNullLogger())
	voters, err := d.Voters(ctx, []string{peer})
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range voters {
		ids = append(ids, v.ID)
	}
	slices.Sort(ids)
	return ids
}

// trio starts three voters on disk, of which the first bootstraps, all at the same time. They keep
// their addresses.
func trio(t *testing.T, dir string) (all []*running, flags [][]string) {
	t.Helper()
	at := []string{testport.Addr(t), testport.Addr(t), testport.Addr(t)}
	for i, id := range []string{"n1", "n2", "n3"} {
		others := slices.Delete(slices.Clone(at), i, i+1)
		flags = append(flags, []string{"-id", id, "-voter", "-dir", filepath.Join(dir, id), "-peer", at[i], "-join", others[0] + "," + others[1]})
	}
	flags[0] = append(flags[0], "-bootstrap")
	return startAll(t, flags...), flags
}

func startAll(t *testing.T, flags ...[]string) []*running {
	t.Helper()
	all := make([]*running, len(flags))
	done := make(chan struct{})
	for i, f := range flags {
		go func() {
			defer func() { done <- struct{}{} }()
			all[i] = start(t, f...)
		}()
	}
	for range flags {
		<-done
	}
	if t.Failed() {
		t.FailNow()
	}
	return all
}

// A voter that was forgotten stays so when it is started again, and the time after that.
func TestForgottenVoterStaysForgotten(t *testing.T) {
	t.Parallel()
	all, flags := trio(t, t.TempDir())
	all[2].stop()
	expect(t, all[0].addr, okReply, "cluster", "forget", "n3")
	for range 2 {
		n3 := start(t, flags[2]...)
		if got := votersAt(t, all[0].peer); !slices.Equal(got, []string{"n1", "n2"}) {
			t.Errorf("the voters are %v after the forgotten one has started", got)
		}
		n3.stop()
	}
}

// The first server has lost its disk, and is started first, as always with -bootstrap. It creates
// no second cluster: it waits for the others, and serves with them.
func TestFounderLosesItsDisk(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	all, flags := trio(t, dir)
	expect(t, all[1].addr, okReply, "cluster", "addslotsrange", "0", "16383")
	expect(t, all[1].addr, okReply, "set", "a", "1")
	for _, n := range all {
		n.stop()
	}
	if err := os.RemoveAll(filepath.Join(dir, "n1")); err != nil {
		t.Fatal(err)
	}
	up := make(chan *running, 1)
	go func() { up <- start(t, flags[0]...) }()
	select {
	case <-up:
		t.Fatal("without the others it has bootstrapped another cluster")
	case <-time.After(2 * time.Second):
	}
	others := startAll(t, flags[1:]...)
	n1 := <-up
	eventually(t, others[0].addr, time.Minute, func(r string) bool { return r == "$1\r\n1\r\n" }, "get", "a")
	eventually(t, n1.addr, time.Minute, func(r string) bool { return r == "-MOVED 15495 "+others[0].addr+"\r\n" }, "get", "a")
}

func FuzzVoters(f *testing.F) {
	f.Add([]byte(`[{"ID":"n1","Addr":"127.0.0.1:17001"}]`))
	f.Fuzz(func(t *testing.T, b []byte) {
		voters, err := parseVoters(b)
		for _, v := range voters {
			if err == nil && (v.ID == "" || v.Addr == "") {
				t.Errorf("%+v", v)
			}
		}
	})
}
