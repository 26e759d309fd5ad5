package datadir

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"
)

func TestDirectoryBehindALinkIsMeasured(t *testing.T) {
	dir, link := t.TempDir(), filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(dir, link); err != nil {
		t.Fatal(err)
	}
	data := make([]byte, 1<<20)
	rand.Read(data) // a file system may compress
	if err := os.WriteFile(filepath.Join(dir, "file"), data, 0o600); err != nil {
		t.Fatal(err)
	}
	s := NewSpace(link, link, -1, hclog.NewNullLogger(), nil)
	if s.measure(); s.Taken.Load() == 0 {
		t.Error("a directory with 1 MiB takes no space")
	}
}
