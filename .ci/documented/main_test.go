package main

import (
	"slices"
	"testing"
	"testing/fstest"
)

// What only godoc explains is promised, if the docs lead a reader to its package.
func TestGodocCounts(t *testing.T) {
	tree := fstest.MapFS{}
	for path, text := range map[string]string{
		"README.md": "Call `host.Start`.",
		"host/host.go": `// Package host runs on a [link.Wire].
package host

func Start() {}

func Bare() {}

// Options configure a host.
type Options struct {
	// Dir holds the data.
	Dir   string
	Zone  string // where the host is
	Spare bool
}

// Errors of a host.
var (
	ErrFull error
)`,
		"link/link.go":       "package link\n\ntype Wire int\n\n// Dial connects.\nfunc Dial() {}",
		"unnamed/u.go":       "package unnamed\n\n// Run runs.\nfunc Run() {}",
		"internal/host/h.go": "package host\n\n// Hidden is internal.\nfunc Hidden() {}",
	} {
		tree[path] = &fstest.MapFile{Data: []byte(text)}
	}
	want := []string{"host.ErrFull", "host.Options", "host.Options.Dir", "host.Options.Zone",
		"host.Start", "link.Dial", "link.Wire"}
	if got := documented(tree); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
