//go:build heavy && linux

package kvctl

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvage"
	"github.com/hessonite/kv/kvarchive"
	"github.com/hessonite/kv/kvtable"
)

// BenchmarkRewind brings a tenant of 1,000 records back from an encrypted archive, and then the
// whole table. It reports what BenchmarkMove does.
func BenchmarkRewind(b *testing.B) {
	program := filepath.Join(b.TempDir(), "kvctl")
	out, err := exec.Command("go", "build", "-o", program, "../../cmd/kvctl").CombinedOutput()
	if err != nil {
		b.Fatalf("%v\n%s", err, out)
	}
	for _, tenants := range []int{30, 300} {
		b.Run(fmt.Sprint(tenants*1000), func(b *testing.B) {
			b.Chdir(b.TempDir())
			withStore(b, "", func(n *kv.Node) { rewindTwice(b, program, n, tenants) })
		})
	}
}

func rewindTwice(b *testing.B, program string, n *kv.Node, tenants int) {
	must := func(err error) {
		if b.Helper(); err != nil {
			b.Fatal(err)
		}
	}
	type note struct{ Team, ID, Text string }
	notes := kvtable.New("notes", func(v note) kvtable.Key { return kvtable.K(v.Team, v.ID) })
	byID := notes.Index("id", func(v note) kvtable.Key { return kvtable.K(v.ID) })
	must(notes.Prepare(b.Context(), n))
	for team := range tenants {
		must(n.Transact(b.Context(), func(tx *kv.Tx) (err error) {
			for id := range 1000 {
				v := note{fmt.Sprint("t", team), fmt.Sprint(id), strings.Repeat("text", 250)}
				err = errors.Join(err, notes.Put(tx, v))
			}
			return err
		}))
	}
	public, err := exec.Command(program, "keygen", "key").Output()
	must(err)
	cipher, err := kvage.New(kvage.Keys{Public: string(public)})
	must(err)
	ctx, stop := context.WithTimeout(b.Context(), 10*time.Minute)
	var running sync.WaitGroup
	running.Go(func() {
		_ = kvarchive.Run(ctx, n, kvarchive.Dir("archive"), kvarchive.Options{Cipher: cipher})
	})
	for n.Status().Archive.LastCut.IsZero() && ctx.Err() == nil {
		<-time.After(100 * time.Millisecond)
	}
	stop()
	running.Wait()
	for _, c := range [][3]string{{"tenant", "t7", "-record kvtable/notes/r/t7#"},
		{"table", "notes", "kvtable/notes/"}} {
		measure(b, "", strings.Fields(program+" delete -yes -prefix "+c[2])...)
		measure(b, c[0], program, "rewind", "-yes", "-"+c[0], c[1], "-at", "latest",
			"-decrypt", "key", "archive")
		count, err := byID.Count(n.Reader(b.Context()), kvtable.Query{Prefix: kvtable.K("7")})
		if must(err); count != tenants {
			b.Fatalf("got %d records, want %d", count, tenants)
		}
	}
}
