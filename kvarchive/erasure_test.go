//go:build heavy

package kvarchive

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

// filesWith returns the files of the archive that hold a text.
func filesWith(t *testing.T, s *memoryStore, text []byte) (names []string) {
	for _, name := range s.files() {
		r, err := s.Get(t.Context(), name)
		must(t, err)
		z, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1))
		must(t, err)
		plain, err := io.ReadAll(z)
		z.Close()
		r.Close()
		if must(t, err); bytes.Contains(plain, text) {
			names = append(names, name)
		}
	}
	return names
}

// Nothing else is written, so the size of the chain never calls for a new full file.
func TestAnErasedKeyLeavesTheArchive(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		const age, keep = time.Hour, 10 * time.Minute
		n, err := kv.Open(t.Context(), kv.Options{TombstoneAge: age})
		must(t, err)
		t.Cleanup(func() { n.Close() })
		store, erased := newStore(t), []byte("erase-me@example.com")
		must(t, n.Set(t.Context(), erased, nil))
		must(t, n.Set(t.Context(), []byte("stays"), noise(10_000)))
		runOn(t, n, store, Options{Every: time.Minute, Keep: keep})
		pass(age / 2)
		must(t, n.Delete(t.Context(), erased))
		pass(age / 3)
		if len(filesWith(t, store, erased)) == 0 || len(store.names("_full")) != 1 {
			t.Fatalf("before the age, got the files %q", store.files())
		}
		pass(age/6 + keep + 5*time.Minute)
		if got := filesWith(t, store, erased); len(got) > 0 || len(store.names("_full")) != 1 {
			t.Errorf("got the key in %q, of %q", got, store.files())
		}
		for _, m := range (&rig{T: t, store: store}).moments() {
			if found, _, err := entriesOf(t.Context(), store, m); err != nil || len(found) != 1 {
				t.Errorf("got %d entries, want 1: %v", len(found), err)
			}
		}
	})
}

// paced is a store that takes two MiB of a full file in each second.
type paced struct{ *memoryStore }

func (s paced) Put(ctx context.Context, name string, r io.Reader) error {
	var all bytes.Buffer
	for strings.HasSuffix(name, "_full") {
		if _, err := io.CopyN(&all, r, 2*slowestRate); err == io.EOF {
			break
		} else if err != nil {
			return fmt.Errorf("paced: %w", err)
		}
		pass(time.Second)
	}
	return s.memoryStore.Put(ctx, name, io.MultiReader(&all, r))
}

func TestTheDefaultTimeoutGrowsWithTheCut(t *testing.T) {
	testkit.Slow(t)
	if o, err := (Options{}).withDefaults(); err != nil || !o.timeoutGrows {
		t.Fatalf("got %+v, %v", o, err)
	}
	inRig(t, 1, 1, func(r *rig) {
		r.pad(cutBuffer/60_000+40, 60_000)
		o := Options{Every: 20 * time.Second, Timeout: 2 * time.Second, timeoutGrows: true}
		runOn(r.T, r.Node(0), paced{r.store}, o)
		pass(15 * time.Second)
		if a := r.Node(0).Status().Archive; a.Failure != "" || len(r.store.cuts()) != 1 {
			r.Errorf("got %+v, want a cut", a)
		}
	})
}
