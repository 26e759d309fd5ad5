//go:build heavy

package badger

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/testing/dircopy"
)

// The golden directories with a key were killed: one with writes in its journal, and one in an
// install. Between them they have each kind of encrypted file. They pin the derivation of keys too.
func TestGoldenDirectoriesWithAKey(t *testing.T) {
	for _, name := range []string{"encrypted-journal", "encrypted-install"} {
		options := func(dir string) Options {
			o := goldenOptions(dir)
			o.Keys = keysOf(1)
			return o
		}
		archive := filepath.Join(goldenDir, name+".tar.gz")
		if *update {
			b, facts := killedWithAKey(t, options(t.TempDir()), name == "encrypted-install")
			check(t, os.WriteFile(archive, b, 0o644))
			golden(t, name+".txt", facts)
		}
		b, err := os.ReadFile(archive)
		check(t, err)
		e := openTest(t, options(unpack(t, b)))
		golden(t, name+".txt", describe(t, e))
		checkIndexed(t, e)
	}
}

func killedWithAKey(t *testing.T, o Options, installing bool) (archive, facts []byte) {
	s, left := script{seed: 1, keys: 10, long: !installing}, filepath.Join(t.TempDir(), "left")
	o.Hooks.Step = func(step string) error {
		if step != "install: decided" {
			return nil
		}
		return dircopy.Copy(o.Dir, left)
	}
	e := openTest(t, o)
	check(t, e.SetStoreID(cluster.StoreID{3}))
	if installing {
		s.fill(t, e, stepsHistory(t, 1), stepsOld)
		check(t, s.stage(t, e, stepsHistory(t, 1), false, true).Install(stepsNew))
	} else {
		s.fill(t, e, stepsHistory(t, 1), 8)
		check(t, e.Close())
		e = openTest(t, o)
		check(t, s.apply(e, 9))
		check(t, e.Flush(t.Context()))
		check(t, dircopy.Copy(o.Dir, left))
	}
	check(t, os.Remove(files(t, left, guard.DiscardFile)[0])) // it is large, and only a hint
	return pack(t, left), describe(t, e)
}
