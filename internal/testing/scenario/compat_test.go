//go:build heavy

package scenario

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/checkpoint"
	"github.com/hessonite/kv/cluster"
)

// Each directory in testdata/compat holds what one release left on disk. The script `generate`
// there made them.

// eachRelease runs a test, in virtual time, with what each release left on disk. The year is 2050:
// some entries have expired, those that expire in 2100 have not.
func eachRelease(t *testing.T, f func(t *testing.T, r compatRelease)) {
	t.Helper()
	releases, err := filepath.Glob("testdata/compat/*/standalone.tar.gz")
	must(t, err)
	if len(releases) == 0 {
		t.Fatal("there is no release in testdata/compat")
	}
	for _, name := range releases {
		t.Run(filepath.Base(filepath.Dir(name)), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				time.Sleep(time.Until(time.Date(2050, 1, 1, 0, 0, 0, 0, time.UTC)))
				f(t, compatRelease{filepath.Dir(name)})
			})
		})
	}
}

type compatRelease struct{ dir string }

// unpack extracts an archive into a new directory. Most files end in zeros, which are not in the
// archive. So the archive records the length of each file.
func (r compatRelease) unpack(t *testing.T, name string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	f, err := os.Open(filepath.Join(r.dir, name+".tar.gz"))
	must(t, err)
	defer f.Close()
	z, err := gzip.NewReader(f)
	must(t, err)
	for in := tar.NewReader(z); ; {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			return dir
		}
		must(t, err)
		path := filepath.Join(dir, filepath.FromSlash(h.Name))
		must(t, os.MkdirAll(filepath.Dir(path), 0o700))
		b, err := io.ReadAll(in)
		must(t, err)
		must(t, os.WriteFile(path, b, 0o600))
		size, err := strconv.ParseInt(h.PAXRecords["HESSONITE.size"], 10, 64)
		must(t, err)
		must(t, os.Truncate(path, size))
	}
}

// compatOpen opens a node, and closes it at the end of the test if it is still open.
func compatOpen(t *testing.T, o kv.Options) *kv.Node {
	t.Helper()
	n, err := kv.Open(within(t, time.Minute), o)
	must(t, err)
	t.Cleanup(func() { _ = n.Close() })
	return n
}

// compatContent is what a store should hold. It maps each key to the text of its version, its
// expiry in milliseconds and the hash of its value, or to "deleted".
type compatContent map[string]string

const compatDeleted = "deleted"

func (r compatRelease) content(t *testing.T, name string) compatContent {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(r.dir, name+".txt"))
	must(t, err)
	c := compatContent{}
	for line := range strings.Lines(string(b)) {
		quoted, what, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "\t")
		key, err := strconv.Unquote(quoted)
		must(t, err)
		c[key] = what
	}
	return c
}

func compatFact(it kv.Item) string {
	expires := int64(0)
	if !it.ExpiresAt.IsZero() {
		expires = it.ExpiresAt.UnixMilli()
	}
	return fmt.Sprintf("%v\t%d\t%x", it.Version, expires, sha256.Sum256(it.Value))
}

// restored returns the content to expect after a Restore: the LSNs stay, in a new history.
func (c compatContent) restored() compatContent {
	out := compatContent{}
	for key, fact := range c {
		out[key] = fact[max(strings.LastIndex(fact, "-"), 0):]
	}
	return out
}

// gone reports whether a key must be absent, because it was deleted or has expired.
func (c compatContent) gone(t *testing.T, key string) bool {
	t.Helper()
	if c[key] == compatDeleted {
		return true
	}
	expires, err := strconv.ParseInt(strings.Split(c[key], "\t")[1], 10, 64)
	must(t, err)
	return expires != 0 && expires <= time.Now().UnixMilli()
}

// check compares everything that a node returns, key by key and in a scan.
func (c compatContent) check(t *testing.T, n *kv.Node, opts ...kv.ReadScanOption) {
	t.Helper()
	ctx := within(t, time.Minute)
	var read []kv.ReadOption
	var scan []kv.ScanOption
	for _, o := range opts {
		read, scan = append(read, o), append(scan, o)
	}
	live := 0
	for key, want := range c {
		it, err := n.Lookup(ctx, []byte(key), read...)
		if c.gone(t, key) {
			if !errors.Is(err, kv.ErrNotFound) {
				t.Errorf("%q should be gone: %s, %v", key, compatFact(it), err)
			}
			continue
		}
		live++
		if got := compatFact(it); err != nil || !strings.HasSuffix(got, want) {
			t.Errorf("%q is\n%s, %v, not\n%s", key, got, err, want)
		}
	}
	for it, err := range n.Scan(ctx, nil, scan...) {
		must(t, err)
		if want, got := c[string(it.Key)], compatFact(it); want == "" || !strings.HasSuffix(got, want) {
			t.Errorf("the scan has %q as\n%s, not\n%s", it.Key, got, want)
		}
		live--
	}
	if live != 0 {
		t.Errorf("the scan lacks %d entries", live)
	}
}

// change overwrites, deletes and adds keys, and records that in c.
func (c compatContent) change(t *testing.T, n *kv.Node) {
	t.Helper()
	ctx := within(t, time.Minute)
	for key, size := range map[string]int{"long/300000": 70_000, "short/002": 10, "today": 5000} {
		must(t, n.Set(ctx, []byte(key), value(key, 1, size)))
		it, err := n.Lookup(ctx, []byte(key))
		must(t, err)
		c[key] = compatFact(it)
	}
	for _, key := range []string{"long/5000", "short/003"} {
		must(t, n.Delete(ctx, []byte(key), kv.IfExists()))
		c[key] = compatDeleted
	}
}

// An earlier release has left a directory, after its node was closed or killed. This release opens
// it with every acknowledged write, and can write to it and open it again.
func TestCompatDirectories(t *testing.T) {
	for _, name := range []string{"standalone", "killed"} {
		t.Run(name, func(t *testing.T) {
			eachRelease(t, func(t *testing.T, r compatRelease) {
				o, want := kv.Options{Dir: r.unpack(t, name)}, r.content(t, name)
				for round := range 3 {
					n := compatOpen(t, o)
					want.check(t, n)
					if round == 0 {
						want.change(t, n)
						want.check(t, n)
					}
					must(t, n.Close())
				}
			})
		})
	}
}

// compatBackup returns a backup, and the version that Backup returned for it.
func compatBackup(t *testing.T, dir, name string) ([]byte, kv.Version) {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(dir, name))
	must(t, err)
	text, err := os.ReadFile(filepath.Join(dir, name+".version"))
	must(t, err)
	v, err := cluster.ParseVersion(string(text))
	must(t, err)
	s, err := checkpoint.Verify(bytes.NewReader(b), checkpoint.Limits{})
	must(t, err)
	if s.Version() != v {
		t.Errorf("%s is as of %v, not of %v", name, s.Version(), v)
	}
	return b, v
}

// Backups of an earlier release can be restored. So can an incremental backup that this release
// bases on them: the store has kept its history and its tombstones.
func TestCompatBackups(t *testing.T) {
	eachRelease(t, func(t *testing.T, r compatRelease) {
		ctx, dir := within(t, time.Minute), r.unpack(t, "backups")
		full, first := compatBackup(t, dir, "full")
		then, last := compatBackup(t, dir, "incremental")
		old := compatOpen(t, kv.Options{Dir: r.unpack(t, "standalone")})
		var now bytes.Buffer
		today, err := old.Backup(ctx, &now, first)
		must(t, err)
		for _, c := range []struct {
			content string
			more    []byte // an incremental backup, or nil
			version kv.Version
		}{
			{"full", nil, first},
			{"standalone", then, last},
			{"standalone", now.Bytes(), today},
		} {
			for _, dir := range []string{"", t.TempDir()} {
				n := compatOpen(t, kv.Options{Dir: dir})
				var more []kv.RestoreOption
				if c.more != nil {
					more = append(more, kv.Incremental(bytes.NewReader(c.more)))
				}
				res, err := kv.Restore(ctx, n, bytes.NewReader(full), more...)
				must(t, err)
				if res.Version != c.version {
					t.Errorf("restored as of %v, not of %v", res.Version, c.version)
				}
				r.content(t, c.content).restored().check(t, n)
				must(t, n.Close())
			}
		}
	})
}
