package backupset

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"slices"
	"time"

	"github.com/hessonite/kv/checkpoint"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/names"
	"github.com/hessonite/kv/internal/packed"
)

const (
	// ManifestName is the name of the manifest in a directory.
	ManifestName = "backup.json"
	// A manifest has PlainFormat unless a file is packed. Releases before feature level 6 know only
	// that one.
	PlainFormat  = 1
	packedFormat = 2

	maxManifest = 16 << 20
	// maxCommas bounds the number of files and groups, which take far more memory than their text.
	maxCommas = 1 << 18
)

// Set is the backup of a cluster. As JSON, it is the manifest.
type Set struct {
	Format int       `json:"format"`
	Made   time.Time `json:"made"`
	Stale  bool      `json:"stale,omitempty"` // the data may be older than Made
	// Cut means that all groups are of one moment. Otherwise WhyNoCut may have the reason.
	Cut      bool            `json:"cut"`
	WhyNoCut string          `json:"why_no_cut,omitempty"`
	Slots    cluster.SlotSet `json:"slots"` // that had an owner
	Groups   []Chain         `json:"groups"`
	// Placement is that of the cluster's hosts, or zero.
	Placement cluster.Placement `json:"placement,omitzero"`
	// Key is the ID of the cipher, if the files are encrypted.
	Key string `json:"key,omitempty"`

	// Sealed means that the files are encrypted and were checked without a key.
	Sealed bool `json:"-"`
}

// Chain is a full backup of one group, and the incremental ones on top.
type Chain struct {
	Name  string `json:"name"`
	Files []File `json:"files"`

	// Source, if not nil, opens the files in place of their paths.
	Source func(context.Context) []io.Reader `json:"-"`
}

// File is a checkpoint file.
type File struct {
	Name    string          `json:"name"`
	Version cluster.Version `json:"version"` // tells it from a file of another backup
	Packed  *Packed         `json:"packed,omitempty"`

	// These are known only once the file has been read.
	Path    string             `json:"-"`
	Summary checkpoint.Summary `json:"-"`

	listed bool // by a manifest; otherwise the operator has named it
	cipher packed.Cipher
}

// Packed is what a manifest says of a packed file, so that it can be checked, described and built
// on without a key.
type Packed struct {
	packed.Measure
	Cluster string          `json:"cluster"`
	Group   cluster.GroupID `json:"group"`
	Slots   cluster.SlotSet `json:"slots"`
	Since   cluster.LSN     `json:"since"`
}

// summary returns what is known of a packed file without a key. Its history has no terms.
func (f File) summary() checkpoint.Summary {
	p := f.Packed
	return checkpoint.Summary{Cluster: p.Cluster, History: cluster.History{Group: p.Group},
		Since: p.Since, LSN: f.Version.LSN(), Slots: p.Slots, Size: p.Plain}
}

// Last describes the newest file of the chain.
func (g Chain) Last() checkpoint.Summary { return g.Files[len(g.Files)-1].Summary }

// Cluster returns the name of the cluster. It is empty for a standalone node.
func (s Set) Cluster() string { return s.Groups[0].Last().Cluster }

// Encode returns the manifest.
func (s Set) Encode() ([]byte, error) {
	text, err := json.MarshalIndent(s, "", "  ")
	return append(names.EscapeJSON(text), '\n'), err
}

// Decode reads a manifest. No name of a file in it leads out of a directory.
func Decode(r io.Reader) (s Set, err error) {
	text, err := io.ReadAll(io.LimitReader(r, maxManifest))
	if err != nil {
		return s, err
	}
	if bytes.Count(text, []byte(",")) > maxCommas {
		return s, errors.New("it lists too many files")
	}
	err = json.NewDecoder(bytes.NewReader(text)).Decode(&s)
	switch {
	case s.Format > packedFormat:
		return s, fmt.Errorf("a later release wrote it, in format %d", s.Format)
	case err != nil:
		return s, err
	case s.Format < 1 || len(s.Groups) == 0 || s.Slots.IsEmpty():
		return s, errors.New("it lacks its format, slots or groups")
	}
	foreign := func(f File) bool {
		return !filepath.IsLocal(f.Name) || filepath.Base(f.Name) != f.Name
	}
	for i, g := range s.Groups {
		if len(g.Files) == 0 || slices.ContainsFunc(g.Files, foreign) {
			return s, fmt.Errorf("group %d has no file, or one outside the directory", i+1)
		}
		if s.Key != "" &&
			slices.ContainsFunc(g.Files, func(f File) bool { return f.Packed == nil }) {
			return s, fmt.Errorf("group %d has a file without a checksum", i+1)
		}
	}
	return s, nil
}

// Scan checks every byte of a file, and describes it.
func Scan(path string, content io.Reader) (File, error) {
	sum, err := checkpoint.Verify(content, checkpoint.Limits{})
	return File{Name: filepath.Base(path), Version: sum.Version(), Path: path, Summary: sum}, err
}

// Arrange sorts the groups by their slots, and checks that all files fit together.
func (s *Set) Arrange() error {
	firstSlot := func(g Chain) int {
		for slot := range g.Last().Slots.All() {
			return int(slot)
		}
		return 0
	}
	slices.SortFunc(s.Groups, func(a, b Chain) int { return firstSlot(a) - firstSlot(b) })
	var held cluster.SlotSet
	for _, g := range s.Groups {
		if err := g.check(); err != nil {
			return err
		}
		if name := g.Last().Cluster; name != s.Cluster() {
			return fmt.Errorf("the files are of two clusters, %q and %q", s.Cluster(), name)
		}
		if twice := held.Intersect(g.Last().Slots); !twice.IsEmpty() {
			return fmt.Errorf("two groups hold slots %s", twice)
		}
		held = held.Union(g.Last().Slots)
	}
	if lacking := s.Slots.Minus(held); !lacking.IsEmpty() {
		return fmt.Errorf("no file holds slots %s", lacking)
	}
	s.Slots = held
	return nil
}

func (g Chain) check() error {
	var last checkpoint.Summary
	for i, f := range g.Files {
		open := len(f.Summary.History.Reigns) > 0 && len(last.History.Reigns) > 0
		switch {
		case f.Summary.Since > last.LSN:
			return fmt.Errorf("%s is intact, but incremental: the file up to LSN %d is missing",
				f.Path, f.Summary.Since)
		case i > 0 && (f.Summary.LSN < last.LSN || f.Summary.Exact && f.Summary.Since != last.LSN ||
			open && f.Summary.History.Common(last.History, math.MaxUint64, last.LSN) < last.LSN):
			return fmt.Errorf("%s does not continue %s", f.Path, g.Files[i-1].Path)
		}
		last = f.Summary
	}
	return nil
}
