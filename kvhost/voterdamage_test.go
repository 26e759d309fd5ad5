//go:build heavy

package kvhost

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// A host with a damaged voter, and a flipped bit in its owner's name, needs no operator.
func TestHostWithADamagedVoterHeals(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.start("a", "b", "c")
		dir := c.options("a").Dir
		votes, before := filepath.Join(dir, voterDir), filepath.Join(c.dir, "before")
		for i, damage := range []func() error{
			func() error { return errors.Join(os.RemoveAll(votes), os.Rename(before, votes)) },
			func() error { return os.Remove(filepath.Join(votes, "raft.db")) },
		} {
			synctest.Wait()
			must(c.T, os.CopyFS(before, os.DirFS(votes)))
			c.count("a", int64(i+1))
			time.Sleep(4 * time.Second)
			c.kill("a", "b", "c")
			must(c.T, damage())
			owner, err := os.ReadFile(filepath.Join(dir, ownerFile))
			must(c.T, err)
			flipped := bytes.Replace(owner, []byte(`"a"`), []byte(`"c"`), 1)
			must(c.T, os.WriteFile(filepath.Join(dir, ownerFile), flipped, 0o600))

			c.open(c.options("b"))
			fails(c.T, c.open(c.options("a")).Ready(c.within(3*time.Second)), consensus.ErrDamaged)
			c.start("c")
			must(c.T, c.up["a"].Ready(c.within(time.Minute)))
			if o, err := readOwner(dir); err != nil || o.ID != "a" {
				c.Fatalf("the owner is %+v, %v", o, err)
			}
		}
		c.kill("b")
		c.count("a", 3)
	})
}

func TestEachBitOfTheOwner(t *testing.T) {
	want := owner{Format: ownerFormat, Cluster: "orders", ID: "a", Addr: "a:1"}.summed()
	text, err := json.Marshal(want)
	must(t, err)
	for bit := range 8 * len(text) {
		b := bytes.Clone(text)
		b[bit/8] ^= 1 << (bit % 8)
		got, err := decodeOwner(bytes.NewReader(b))
		if !errors.Is(err, kv.ErrDamaged) && (err != nil || got.summed() != want) {
			t.Errorf("%s: %+v, %v", b, got, err)
		}
	}
}
