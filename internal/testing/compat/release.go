package compat

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"embed"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/hessonite/kv/internal/disk"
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
// originals: see adopt.
func (r Release) Unpack(t testing.TB, name, dir string) {
	t.Helper()
	z, err := gzip.NewReader(bytes.NewReader(r.read(t, "files.tar.gz")))
	must(t, err)
	contents := map[string][]byte{}
	found := false
	for in := tar.NewReader(z); ; {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		must(t, err)
		b := make([]byte, h.Size)
		_, err = io.ReadFull(in, b)
		must(t, err)
		if h.Typeflag == tar.TypeLink {
			b = contents[h.Linkname]
		}
		contents[h.Name] = b
		file, ok := strings.CutPrefix(h.Name, name+"/")
		if !ok && found { // the files of a folder follow each other
			return
		}
		if !ok {
			continue
		}
		found = true
		file = filepath.Join(dir, filepath.FromSlash(file))
		must(t, os.MkdirAll(filepath.Dir(file), 0o700))
		must(t, os.WriteFile(file, b, 0o600))
		// The archive leaves out the zeros at the end of a file.
		size, err := strconv.ParseInt(h.PAXRecords["HESSONITE.size"], 10, 64)
		must(t, err)
		must(t, os.Truncate(file, size))
		if filepath.Base(file) == "META" {
			adopt(t, file, b)
		}
	}
}

// adopt replaces the two values in a node's META that tie it to a machine: the ID of that file, and
// the boot ID. With the old ones the node would rightly find that it is a copy, and after a kill
// that the power was lost too. It would then wait for an operator. The tests are about an upgrade
// in place, where neither has happened.
func adopt(t testing.TB, file string, text []byte) {
	t.Helper()
	var meta struct{ File, Boot string }
	must(t, json.Unmarshal(text, &meta))
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	must(t, err)
	for old, now := range map[string]string{
		meta.File: disk.FileID(file),
		meta.Boot: string(bytes.TrimSpace(boot)),
	} {
		if old != "" {
			text = bytes.Replace(text, []byte(old), []byte(now), 1)
		}
	}
	must(t, os.WriteFile(file, text, 0o600)) // keeps the file, and so its ID
}

var must = testkit.Must
