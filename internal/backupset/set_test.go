package backupset

import (
	"strings"
	"testing"
)

// Each "{}" would become a File, which is a hundred times as large.
func TestManifestOfEmptyFilesIsRefusedEarly(t *testing.T) {
	s, err := Decode(strings.NewReader(
		`{"format":1,"groups":[{"files":[` + strings.Repeat("{},", 300_000) + `{}]}]}`))
	if err == nil || len(s.Groups) > 0 {
		t.Errorf("%d groups were decoded: %v", len(s.Groups), err)
	}
}

func FuzzManifest(f *testing.F) {
	for _, name := range []string{"x.backup", "../x", "/x", "..", ""} {
		f.Add(`{"format":1,"slots":"0-9","groups":[{"files":[{"name":"` + name + `"}]}]}`)
	}
	f.Fuzz(func(t *testing.T, text string) {
		s, err := Decode(strings.NewReader(text))
		if err != nil {
			return
		}
		s.Cluster()
		for _, g := range s.Groups {
			for _, file := range g.Files {
				if file.Name == ".." || strings.Contains(file.Name, "/") {
					t.Fatalf("%q leads out of the directory", file.Name)
				}
			}
		}
	})
}
