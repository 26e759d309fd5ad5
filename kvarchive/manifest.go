package kvarchive

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/packed"
)

const (
	manifestFormat = 2
	maxManifest    = 4 << 20
)

// manifest describes a cut. Format 1 has only the fields up to Chains.
type manifest struct {
	Format int `json:"format"`
	cutName
	Cluster string    `json:"cluster"`
	Began   time.Time `json:"began"` // the cut holds all that was acknowledged before
	Chains  chainList `json:"groups"`

	origin
	Ahead []string `json:"ahead,omitempty"` // as in state
	// Before is the last time at which the cut before this one was known to be up to date.
	Before    time.Time `json:"before,omitzero"`
	Stretch   stretch   `json:"stretch,omitzero"`
	Key       string    `json:"key,omitempty"` // Cipher.ID
	Placement placement `json:"placement,omitzero"`
}

// origin says how a timeline has begun. It is zero if the cluster knew of no earlier one.
type origin struct {
	Restored int64  `json:"restored,omitempty"` // node.RestoredAt, when it began
	Follows  string `json:"follows,omitempty"`  // the timeline of which the cluster knew
	// FollowsUntil is set if that timeline was dated in the future when this one began. It is the
	// last of those dates, in Unix ms.
	FollowsUntil int64 `json:"follows_until,omitempty"`
	// Upgrades is a timeline in format 1 of the same life of the cluster. Hosts of an earlier
	// release go on with that one.
	Upgrades string `json:"upgrades,omitempty"`
	// Root is an earlier timeline in which the cluster began empty, if no restore lies in between.
	Root string `json:"root,omitempty"`
}

// rootOf returns the timeline in which the cluster began empty, or "". own has this origin.
func (o origin) rootOf(own string) string {
	if o == (origin{}) {
		return own
	}
	return o.Root
}

// stretch names the first of a row of cuts that have only added files. So the last cut of a stretch
// needs all files that the others need.
type stretch struct {
	Number uint64    `json:"number"`
	Time   time.Time `json:"time"`
}

// placement is what a restore keeps of a cluster.Placement.
type placement struct {
	Copies int   `json:"copies"`
	Spread bool  `json:"spread"`
	Floor  int64 `json:"floor"`
}

// seal returns the JSON of an object, with a checksum as its last field.
func seal(object any) ([]byte, error) {
	text, err := json.Marshal(object)
	if err != nil {
		return nil, err
	}
	return appendSeal(text[:len(text)-1]), nil
}

func appendSeal(open []byte) []byte {
	return fmt.Appendf(open[:len(open):len(open)], `,"seal":"%x"}`, packed.SumOf(open))
}

func isSealed(text []byte) bool {
	open := len(text) - len(appendSeal(nil))
	return open > 0 && bytes.Equal(appendSeal(text[:open]), text)
}

// decodeManifest fails with kv.ErrBadBackup.
func decodeManifest(text []byte) (m manifest, err error) {
	if len(text) > maxManifest {
		return m, fmt.Errorf("%w: a manifest has at most %d bytes", kv.ErrBadBackup, maxManifest)
	}
	err = json.Unmarshal(text, &m)
	_, named := parseCutName(m.object())
	switch {
	case m.Format > manifestFormat:
		err = fmt.Errorf("a later release wrote it, in format %d", m.Format)
	case err != nil:
	case m.Format < 1 || !named || len(m.Chains) == 0:
		err = errors.New("it lacks its format, name or groups")
	case m.Format > 1 && !isSealed(text):
		err = errors.New("its checksum is wrong")
	}
	for i, c := range m.Chains {
		if err == nil && (m.Format == 1) != (len(c.Runs) == 0) {
			err = fmt.Errorf("group %d is of another format", i+1)
		}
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
		begins := len(c.Runs) > 0 && c.Runs[0].Kind == full || len(c.Runs) == 0 && c.links.valid()
		if c.Slots.IsEmpty() || c.Slots.Overlaps(held) || seen[c.Group] || c.Version.IsZero() ||
			!begins {
			return fmt.Errorf("group %d is malformed", len(*l)+1)
		}
		*l = append(*l, c)
		held = held.Union(c.Slots)
		seen[c.Group] = true
	}
	return nil
}

func readSmall(ctx context.Context, s Store, name string) ([]byte, error) {
	r, err := s.Get(ctx, name)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(io.LimitReader(r, maxManifest+1))
}

func readManifest(ctx context.Context, s Store, name string) (manifest, error) {
	text, err := readSmall(ctx, s, name)
	if err != nil {
		return manifest{}, err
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

// isLost reports whether an error says that an object is damaged or missing. Otherwise the store
// has failed.
func isLost(err error) bool {
	return errors.Is(err, kv.ErrBadBackup) || errors.Is(err, fs.ErrNotExist)
}

// marker is the one object of a timeline that is overwritten. It names the last cut, so that a new
// holder need not list the others. And it shows that a cluster without writes is still alive.
type marker struct {
	Number  uint64    `json:"number"`
	Attempt attempt   `json:"attempt"`
	Until   time.Time `json:"until"` // the cut was up to date then
}

func markerObject(timeline string) string { return cutsFolder + timeline + "/last.json" }

// readMarker returns zero if the marker is damaged or missing.
func readMarker(ctx context.Context, s Store, timeline string) (m marker, _ error) {
	text, err := readSmall(ctx, s, markerObject(timeline))
	if err != nil && !isLost(err) {
		return m, err
	}
	if !isSealed(text) || json.Unmarshal(text, &m) != nil {
		return marker{}, nil
	}
	return m, nil
}
