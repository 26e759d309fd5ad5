package backupset

import (
	"bytes"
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
)

const (
	// ManifestName is the name of the manifest in a directory.
	ManifestName = "backup.json"
	// Format is the version of the manifest.
	Format = 1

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
}

// Chain is a full backup of one group, and the incremental ones on top.
type Chain struct {
	Name  string `json:"name"`
	Files []File `json:"files"`
}

// File is a checkpoint file.
type File struct {
	Name    string          `json:"name"`
	Version cluster.Version `json:"version"` // tells it from a file of another backup

	// These are known only once the file has been read.
	Path    string             `json:"-"`
	Summary checkpoint.Summary `json:"-"`

	listed bool // by a manifest; otherwise the operator has named it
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
	case s.Format > Format:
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
		switch {
		case f.Summary.Since > last.LSN:
			return fmt.Errorf("%s is intact, but incremental: the file up to LSN %d is missing",
				f.Path, f.Summary.Since)
		case i > 0 && (f.Summary.LSN < last.LSN ||
			f.Summary.History.Common(last.History, math.MaxUint64, last.LSN) < last.LSN):
			return fmt.Errorf("%s does not continue %s", f.Path, g.Files[i-1].Path)
		}
		last = f.Summary
	}
	return nil
}
