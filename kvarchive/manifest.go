package kvarchive

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

const (
	manifestFormat = 1
	maxManifest    = 4 << 20
	maxChain       = 1000 // files
)

// manifest describes a cut.
type manifest struct {
	Format int `json:"format"`
	cutName
	Cluster string    `json:"cluster"`
	Began   time.Time `json:"began"` // the cut holds all that was acknowledged before
	Chains  []chain   `json:"groups"`
}

// chain is a full file of one group, and the incremental ones on top.
type chain struct {
	Group     cluster.GroupID `json:"id"`
	Name      string          `json:"name"`
	Slots     cluster.SlotSet `json:"slots"`
	Version   kv.Version      `json:"version"` // of the last file
	First     attempt         `json:"first"`
	Last      attempt         `json:"last"`
	Files     int             `json:"files"`
	FullBytes int64           `json:"full_bytes"`
	Bytes     int64           `json:"bytes"` // of all files
}

// spent reports whether the next file of the group is to be a full one.
func (c chain) spent() bool { return c.Files >= maxChain || c.Bytes-c.FullBytes > c.FullBytes }

// spans reports whether f may be a part of the chain.
func (c chain) spans(f file) bool {
	return f.group == c.Group && c.First.compare(f.attempt) <= 0 && f.attempt.compare(c.Last) <= 0
}

// resolve picks the chain's files, the full one first.
func (c chain) resolve(listed map[fileID]file) ([]file, error) {
	var files []file
	var size int64
	for at := c.Last; at != (attempt{}) && len(files) <= c.Files; {
		f, ok := listed[fileID{c.Group, at}]
		if !ok {
			return nil, fmt.Errorf("%w: the file %s_%s is missing", kv.ErrBadBackup, c.Group, at)
		}
		files, size, at = append(files, f), size+f.size, f.previous
	}
	if len(files) != c.Files || size != c.Bytes {
		return nil, fmt.Errorf("%w: group %s has %d files of %d bytes, not %d of %d",
			kv.ErrBadBackup, c.Group, len(files), size, c.Files, c.Bytes)
	}
	slices.Reverse(files)
	return files, nil
}

// decodeManifest fails with kv.ErrBadBackup.
func decodeManifest(text []byte) (m manifest, err error) {
	if len(text) > maxManifest {
		return m, fmt.Errorf("%w: a manifest has at most %d bytes", kv.ErrBadBackup, maxManifest)
	}
	var outer struct {
		manifest
		Chains chainList `json:"groups"`
	}
	err = json.Unmarshal(text, &outer)
	m = outer.manifest
	m.Chains = outer.Chains
	_, named := parseCutName(m.object())
	switch {
	case m.Format > manifestFormat:
		err = fmt.Errorf("a later release wrote it, in format %d", m.Format)
	case err == nil && (m.Format < 1 || !named || len(m.Chains) == 0):
		err = errors.New("it lacks its format, name or groups")
	}
	if err != nil {
		return manifest{}, fmt.Errorf("%w: manifest: %w", kv.ErrBadBackup, err)
	}
	return m, nil
}

// chainList stops decoding at the first bad chain. Each needs a slot, which bounds their number. As
// a plain slice, a list of empty chains would take many times its size.
type chainList []chain

func (l *chainList) UnmarshalJSON(text []byte) error {
	d := json.NewDecoder(bytes.NewReader(text))
	if open, err := d.Token(); err != nil || open != json.Delim('[') {
		return errors.New("the groups are no list")
	}
	var held cluster.SlotSet
	seen := map[cluster.GroupID]bool{}
	for *l = nil; d.More(); {
		var c chain
		if err := d.Decode(&c); err != nil {
			return err
		}
		if c.Slots.IsEmpty() || c.Slots.Overlaps(held) || seen[c.Group] || c.Version.IsZero() ||
			c.Files < 1 || c.Files > maxChain || c.Last == (attempt{}) {
			return fmt.Errorf("group %d is malformed", len(*l)+1)
		}
		*l, held, seen[c.Group] = append(*l, c), held.Union(c.Slots), true
	}
	return nil
}

func readManifest(ctx context.Context, s Store, name string) (manifest, error) {
	r, err := s.Get(ctx, name)
	if err != nil {
		return manifest{}, err
	}
	defer r.Close()
	text, err := io.ReadAll(io.LimitReader(r, maxManifest+1))
	if err != nil {
		return manifest{}, fmt.Errorf("%s: %w", name, err)
	}
	m, err := decodeManifest(text)
	if err == nil && m.object() != name {
		err = fmt.Errorf("%w: it is the manifest of another cut", kv.ErrBadBackup)
	}
	if err != nil {
		return manifest{}, fmt.Errorf("%s: %w", name, err)
	}
	return m, nil
}
