package kvarchive

import (
	"context"
	"fmt"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

// In format 1, files are neither compressed nor encrypted, and each names the one before it:
// data/TIMELINE/GROUP_ATTEMPT_PREVIOUS. PREVIOUS is an attempt, or "full". A manifest names only
// the end of each chain. This release reads such timelines, and continues none.

// state1Suffix is the key in which releases of format 1 keep their state.
const state1Suffix = ":state"

// links is a chain in format 1.
type links struct {
	First     attempt `json:"first,omitzero"`
	Last      attempt `json:"last,omitzero"`
	Files     int     `json:"files,omitempty"`
	FullBytes int64   `json:"full_bytes,omitempty"`
	Bytes     int64   `json:"bytes,omitempty"` // of all files
}

func (l links) valid() bool { return l.Files >= 1 && l.Files <= 1000 && l.Last != (attempt{}) }

// linkedFile is a file in format 1.
type linkedFile struct {
	Object
	group             cluster.GroupID
	attempt, previous attempt
}

func parseLinkedFile(timeline string, o Object) (f linkedFile, ok bool) {
	_, fields, ok := splitName(o.Name)
	if !ok || f.group.UnmarshalText([]byte(fields[0])) != nil {
		return f, false
	}
	f.Object = o
	f.attempt, ok = parseAttempt(fields[1])
	f.previous, _ = parseAttempt(fields[2])
	name := fmt.Sprintf("%s%s_%s_%s", filePrefix(timeline), f.group, f.attempt, f.previous)
	return f, ok && f.previous.compare(f.attempt) < 0 && name == o.Name
}

// resolve returns the names of a chain's files, the full one first.
func (l links) resolve(
	ctx context.Context, s Store, timeline string, group cluster.GroupID,
) (names []string, _ error) {
	listed := map[attempt]linkedFile{}
	for o, err := range s.List(ctx, filePrefix(timeline)+group.String()) {
		if err != nil {
			return nil, err
		}
		f, ok := parseLinkedFile(timeline, o)
		if ok && l.First.compare(f.attempt) <= 0 && f.attempt.compare(l.Last) <= 0 {
			listed[f.attempt] = f
		}
	}
	var size int64
	for at := l.Last; at != (attempt{}) && len(names) <= l.Files; {
		f, ok := listed[at]
		if !ok {
			return nil, fmt.Errorf("%w: the file %s_%s is missing", kv.ErrBadBackup, group, at)
		}
		names = append(names, f.Name)
		size += f.Size
		at = f.previous
	}
	if len(names) != l.Files || size != l.Bytes {
		return nil, fmt.Errorf("%w: group %s has %d files of %d bytes, not %d of %d",
			kv.ErrBadBackup, group, len(names), size, l.Files, l.Bytes)
	}
	slices.Reverse(names)
	return names, nil
}
