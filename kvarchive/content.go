package kvarchive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/packed"
)

// ErrKey means that a cut is encrypted, and that no key which opens it was given.
var ErrKey = packed.ErrKey

// Content says what a cut consists of.
type Content struct {
	Began  time.Time       // the cut holds every write that was acknowledged before
	Slots  cluster.SlotSet // that had an owner
	Groups []Group

	Bytes     int64 // of all objects
	Encrypted bool
	// Placement is that of the cluster's hosts. It is zero if it had none, or in a cut of a release
	// before feature level 6.
	Placement cluster.Placement
	// Entries counts the keys in the full files, and Changes the writes and deletions in the
	// others. They are -1 in a cut of such a release.
	Entries, Changes int64

	manifest manifest
	cipher   Cipher
}

// Group is the part of one group in a cut.
type Group struct {
	Name string
	// Objects are checkpoint files: a full one, and the incremental ones in their order. kv.Restore
	// reads them as they are, unless they are encrypted. See Content.Open.
	Objects []string
	Version kv.Version // of the last file
}

// Describe returns the objects of a cut, for a restore that reads them where they are. It fails
// with kv.ErrBadBackup if one is missing or has the wrong size, and with fs.ErrNotExist if the cut
// has expired meanwhile.
func Describe(ctx context.Context, s Store, m Moment) (Content, error) {
	c, err := describe(ctx, newImpatient(s), m)
	if err != nil {
		return Content{}, fmt.Errorf("kvarchive: %w", err)
	}
	return c, nil
}

func describe(ctx context.Context, s Store, at Moment) (out Content, _ error) {
	if at.cut.Timeline == "" {
		return out, fmt.Errorf("%w: a Moment comes from Moments or Find", kv.ErrInvalid)
	}
	m, err := readManifest(ctx, s, at.cut.object())
	if err != nil {
		return out, err
	}
	p := m.Placement
	out = Content{Began: m.Began, Encrypted: m.Key != "", manifest: m, cipher: at.cipher,
		Placement: cluster.Placement{Copies: p.Copies, Spread: p.Spread, Floor: p.Floor}}
	counted := map[file]bool{}
	for _, c := range m.Chains {
		g := Group{Name: c.Name, Version: c.Version}
		if m.Format == 1 {
			out.Bytes += c.Bytes
			out.Entries = -1
			out.Changes = -1
			if g.Objects, err = c.resolve(ctx, s, m.Timeline, c.Group); err != nil {
				return out, err
			}
		}
		for _, r := range c.Runs {
			names, err := r.find(ctx, s, m.Timeline)
			if err != nil {
				return out, err
			}
			g.Objects, out.Bytes = append(g.Objects, names...), out.Bytes+r.Stored
			switch {
			case counted[r.file]: // the parts of a split share their files
			case r.Kind == full:
				out.Entries += r.Records
			default:
				out.Changes += r.Records
			}
			counted[r.file] = true
		}
		out.Slots, out.Groups = out.Slots.Union(c.Slots), append(out.Groups, g)
	}
	return out, nil
}

// find returns the names of a run's files, if the store has them all, with the right size. It lists
// up to a thousand names at a time, and never those of other runs' thousands.
func (r run) find(ctx context.Context, s Store, timeline string) (names []string, _ error) {
	var listed string
	var sizes map[string]int64
	total := int64(0)
	for f := range r.all() {
		name := f.object(timeline)
		prefix := name
		if r.Files > 1 {
			prefix = name[:strings.LastIndex(name, "_")-len("000")]
		}
		if prefix != listed {
			listed, sizes = prefix, map[string]int64{}
			for o, err := range s.List(ctx, prefix) {
				sizes[o.Name] = o.Size
				if err != nil {
					return nil, err
				}
			}
		}
		size, ok := sizes[name]
		if !ok { // the list may be late
			var err error
			if size, err = readSize(ctx, s, name, r.Stored+1); err != nil {
				return nil, err
			}
		}
		names, total = append(names, name), total+size
	}
	if total != r.Stored {
		return nil, r.compare(timeline, packed.Measure{Stored: total})
	}
	return names, nil
}

func readSize(ctx context.Context, s Store, name string, most int64) (int64, error) {
	r, err := s.Get(ctx, name)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, errMissing(name)
	} else if err != nil {
		return 0, err
	}
	defer r.Close()
	return io.Copy(io.Discard, io.LimitReader(r, most))
}
