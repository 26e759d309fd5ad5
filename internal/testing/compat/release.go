package compat

import (
	"embed"
	"io/fs"
	"path"
	"testing"

	"github.com/hessonite/kv/internal/testing/compat/fixture"
	"github.com/hessonite/kv/internal/testing/testkit"
)

//go:embed testdata/*/*
var files embed.FS

// Release names a folder in testdata.
type Release string

// Releases returns all releases that have left data.
func Releases() []Release {
	var all []Release
	folders, _ := fs.ReadDir(files, "testdata") // the compiler has found it
	for _, f := range folders {
		all = append(all, Release(f.Name()))
	}
	return all
}

func (r Release) read(t testing.TB, name string) []byte {
	t.Helper()
	b, err := files.ReadFile(path.Join("testdata", string(r), name))
	must(t, err)
	return b
}

// Unpack extracts a folder into dir: "closed", "killed", "backup", "archive", or one that State
// names. The first two have a directory for each host. Directories take the place of the
// originals.
func (r Release) Unpack(t testing.TB, name, dir string) {
	t.Helper()
	fixture.Unpack(t, r.read(t, "files.tar.gz"), name, dir)
}

var must = testkit.Must
