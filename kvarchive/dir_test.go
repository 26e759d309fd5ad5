//go:build heavy

package kvarchive

import (
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/powerloss"
	"github.com/hessonite/kv/internal/testing/testkit"
)

var must = testkit.Must

func TestDirRefusesNamesThatLeaveIt(t *testing.T) {
	above := t.TempDir()
	root, outside := filepath.Join(above, "root"), filepath.Join(above, "outside")
	must(t, os.Mkdir(root, 0o700))
	must(t, os.WriteFile(outside, []byte("kept"), 0o600))
	must(t, os.Symlink(above, filepath.Join(root, "up")))
	must(t, os.Symlink(outside, filepath.Join(root, "link")))
	s := Dir(root)
	for _, name := range []string{"", ".", "../outside", "a/../../outside", outside, `..\outside`,
		"a//b", "a/", "A", "a b", ".partial/a", "up/outside", "link", strings.Repeat("a", 201),
		strings.Repeat("a/", 256) + "a"} {
		_, err := s.Get(t.Context(), name)
		for _, err := range []error{err, s.Put(t.Context(), name, strings.NewReader("new")),
			s.Delete(t.Context(), name)} {
			if !errors.Is(err, kv.ErrInvalid) {
				t.Errorf("%q: %v, want ErrInvalid", name, err)
			}
		}
	}
	for _, prefix := range []string{"", "../", "up/"} {
		for o, err := range s.List(t.Context(), prefix) {
			t.Errorf("List %q yields %v, %v", prefix, o, err)
		}
	}
	if b, _ := os.ReadFile(outside); string(b) != "kept" {
		t.Errorf("the file outside holds %q", b)
	}
	if err := Dir("").Put(t.Context(), "a", strings.NewReader("")); !errors.Is(err, kv.ErrInvalid) {
		t.Errorf("without a path: %v, want ErrInvalid", err)
	}
}

func TestDirRemovesPartialFiles(t *testing.T) {
	root := t.TempDir()
	partial := filepath.Join(root, partialDir)
	must(t, os.Mkdir(partial, 0o700))
	for name, age := range map[string]time.Duration{"killed": 2 * time.Hour, "busy": time.Minute} {
		must(t, os.WriteFile(filepath.Join(partial, name), nil, 0o600))
		must(t, os.Chtimes(filepath.Join(partial, name), time.Time{}, time.Now().Add(-age)))
	}
	if err := Dir(root).Put(t.Context(), "a", iotest.ErrReader(io.ErrClosedPipe)); err == nil {
		t.Error("Put succeeds")
	}
	if left, _ := os.ReadDir(partial); len(left) != 1 || left[0].Name() != "busy" {
		t.Errorf("left: %v, want only the file of the Put that may still run", left)
	}
}

func TestDirSurvivesALossOfPower(t *testing.T) {
	const name, content = "a/b/c", "the whole content"
	root := t.TempDir()
	var d *powerloss.Disk
	check := func(when string, mayLack, mayHave bool) {
		states, err := d.States(t.TempDir(), 8, rand.New(rand.NewPCG(1, 1)))
		must(t, err)
		for _, s := range states {
			b, err := os.ReadFile(filepath.Join(s.Dir, "archive", name))
			if err != nil && !mayLack || err == nil && (!mayHave || string(b) != content) {
				t.Errorf("%s, %s: %q, %v", when, s.What, b, err)
			}
		}
	}
	d, err := powerloss.New(powerloss.Options{Root: root,
		Before: func(op string) { check("before "+op, true, true) }}, t.TempDir())
	must(t, err)
	s := dirStore{filepath.Join(root, "archive"), d}
	must(t, s.Put(t.Context(), name, strings.NewReader(content)))
	check("after Put", false, true)
	must(t, s.Delete(t.Context(), name))
	check("after Delete", true, false)
}
