//go:build heavy

package badger

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
)

// Whatever happens to one file, a store either has all that it had, or has another identity. And
// what it offers as a prefix of its history is one.
func TestDamageInAnyFile(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	seed := testseed.For(t)
	t.Log("seed", seed)
	rnd, k := rand.New(rand.NewPCG(seed, 0)), newKilledStore(t)
	paths, err := testkit.FilesIn(k.dir)
	check(t, err)
	noticed := 0
	for range testkit.BySize(1, 1, 20) {
		for i, path := range paths {
			for w, way := range testkit.DamageWays() {
				if testkit.BySize(false, true, false) && (i+w)%3 != 0 {
					continue
				}
				o := k.copied(t)
				o.Member, o.SetAside = true, true
				done, err := testkit.DamageFile(rnd, strings.Replace(path, k.dir, o.Dir, 1), way)
				check(t, err)
				t.Run(fmt.Sprint(filepath.Base(path), " ", way), func(t *testing.T) {
					t.Log(done)
					if k.checkDamaged(t, openTest(t, o)) {
						noticed++
					}
				})
				check(t, os.RemoveAll(o.Dir))
			}
		}
	}
	if noticed < 3 {
		t.Errorf("only %d damages were noticed", noticed)
	}
}

func (k killedStore) checkDamaged(t *testing.T, e *Engine) (noticed bool) {
	switch b := e.Base(); {
	case e.StoreID() == k.id:
		checkState(t, e, k.at(killedAt), k.keys)
	case len(b.History.Reigns) > 0:
		checkState(t, e, k.at(b.LSN), k.keys)
	}
	if e.Damage() != nil && (e.StoreID() == k.id || !errors.Is(e.Damage(), storage.ErrDamaged)) {
		t.Errorf("the store is %v and was %v, after: %v", e.StoreID(), k.id, e.Damage())
	}
	return e.Damage() != nil
}

// One bit makes META name another node, or another format. Neither is a mistake of the operator.
func TestFlippedBitInMeta(t *testing.T) {
	testkit.Slow(t)
	k := newKilledStore(t)
	flips := map[string]string{`"node"`: `"nod%"`, `"Format": 6`: `"Format": 2`}
	if id := keyed(Options{}).Keys.Wanted().ID(); id != "" {
		flips = map[string]string{id: string(id[0]^1) + id[1:], `"Key"`: `"Kex"`,
			`"Format": 8`: `"Format": 9`}
	}
	for from, to := range flips {
		o := k.copied(t)
		edit(t, filepath.Join(o.Dir, datadir.MetaFile), func(b []byte) []byte {
			return bytes.Replace(b, []byte(from), []byte(to), 1)
		})
		refused(t, o, storage.ErrDamaged, "checksum")
	}
}

// A store that cannot be opened stays complete in a folder, and an empty one begins.
func TestDamagedStoreIsSetAside(t *testing.T) {
	testkit.Slow(t)
	k := newKilledStore(t)
	o := k.copied(t)
	o.Member, o.SetAside = true, true
	check(t, os.Truncate(files(t, o.Dir, "*.sst")[0], 100))
	before := sums(t, o.Dir)
	e := openTest(t, o)
	asides := Asides(o.Dir)
	if len(asides) != 1 || e.Base().LSN != 0 || e.StoreID() == k.id {
		t.Fatalf("asides %v, and the store %v ends at %d", asides, e.StoreID(), e.Base().LSN)
	}
	if err := e.Damage(); !strings.HasSuffix(fmt.Sprint(err), "moved to "+asides[0]) {
		t.Errorf("the damage is: %v", err)
	}
	after := sums(t, asides[0])
	for path, sum := range before {
		if after[strings.Replace(path, o.Dir, asides[0], 1)] != sum {
			t.Errorf("%s is not in the folder as it was", path)
		}
	}
	check(t, e.Close())
	if e = openTest(t, o); e.Damage() != nil || len(Asides(o.Dir)) != 1 {
		t.Errorf("the next Open finds %v, and leaves %v", e.Damage(), Asides(o.Dir))
	}
}
