package kvarchive

import (
	"bytes"
	"context"
	"io"
	"sync"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/checkpoint"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/groupid"
	"github.com/hessonite/kv/internal/record"
)

const (
	// A cut keeps its files in memory up to cutBuffer, and each file up to fileBuffer in any case.
	// So the usual cut lets go of the primaries' captures before it calls the store.
	cutBuffer  = 16 << 20
	fileBuffer = 256 << 10

	restFactor = 20
	// A full file is rare, and a long rest after it would be a long gap in the archive.
	maxRestAfterFull = time.Minute
)

// cut is one attempt.
type cut struct {
	*holder
	earlier map[cluster.GroupID]chain // on which its files may build
	uploads []*upload
	puts    sync.WaitGroup
	held    int // bytes in the buffers of uploads

	captured time.Time     // a moment after that of the cut; zero if there was none
	pinned   time.Duration // for which the primaries kept their captures
	waited   time.Duration // for the store, of that time
	full     bool          // a file is full
}

func newCut(h *holder) *cut {
	c := &cut{holder: h, earlier: map[cluster.GroupID]chain{}}
	groups := h.node.View().Groups
	for _, old := range h.chains {
		if groups[old.Group].Slots.Equal(old.Slots) && !old.spent() {
			c.earlier[old.Group] = old
		}
	}
	return c
}

// make stores the files of the cut, and returns its manifest.
func (c *cut) make(ctx context.Context) (m manifest, err error) {
	m = manifest{Format: manifestFormat, Began: time.Now().UTC(),
		cutName: cutName{Timeline: c.state.Timeline, Number: c.last.Number + 1, Attempt: c.attempt}}
	if err := c.capture(ctx); err != nil {
		return m, err
	}
	m.Time = c.captured.UTC().Add(time.Millisecond - 1).Truncate(time.Millisecond)
	var restored int64
	for _, u := range c.uploads {
		restored = max(restored, groupid.RestoredAt(u.group))
	}
	if restored != c.state.Restored {
		return m, errRestored
	}
	for _, u := range c.uploads {
		next, err := c.finish(ctx, u)
		if err != nil {
			return m, err
		}
		next.Name = u.groupName
		m.Chains, m.Cluster = append(m.Chains, next), u.head.Cluster
	}
	return m, nil
}

func (c *cut) capture(ctx context.Context) error {
	defer c.puts.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	since := map[cluster.GroupID]kv.Version{}
	for id, old := range c.earlier {
		since[id] = old.Version
	}
	_, err := c.node.BackupCluster(ctx, since, func(id cluster.GroupID) (io.WriteCloser, error) {
		if c.captured.IsZero() {
			c.captured = time.Now()
		}
		u := &upload{cut: c, ctx: ctx, groupName: c.node.View().Groups[id].Name}
		u.fileID = fileID{id, c.attempt}
		c.uploads = append(c.uploads, u)
		return u, nil
	})
	if !c.captured.IsZero() {
		c.pinned = time.Since(c.captured)
	}
	return err
}

// finish stores a file that is still in memory, if it is needed. It returns the group's chain.
func (c *cut) finish(ctx context.Context, u *upload) (chain, error) {
	next := c.earlier[u.group]
	if u.stream == nil {
		if err := u.readHead(); err != nil {
			return next, err
		}
		if u.head.Since > 0 && u.head.Slots.Equal(next.Slots) && u.head.Cluster == c.last.Cluster &&
			!hasChanges(u.buffer) {
			return next, nil
		}
		err := c.store.Put(ctx, u.object(c.state.Timeline), bytes.NewReader(u.buffer))
		if err != nil {
			return next, err
		}
	}
	if u.head.Since == 0 {
		next = chain{Group: u.group, First: c.attempt, FullBytes: u.size}
	}
	next.Slots, next.Version, next.Last = u.head.Slots, u.head.Version(), c.attempt
	next.Files, next.Bytes = next.Files+1, next.Bytes+u.size
	return next, nil
}

// hasChanges reports whether an incremental file holds more than the archive itself has written:
// its keys, its lock, and the receipts of these writes.
func hasChanges(content []byte) bool {
	ownSlot := cluster.KeySlot([]byte(ownTag))
	for in := checkpoint.NewBackupReader(bytes.NewReader(content), checkpoint.Limits{}); ; {
		s, err := in.Next()
		if err != nil {
			return err != io.EOF
		}
		for data := s.Data; len(data) > 0; {
			r, size, err := record.Decode(data)
			own := isOwnKey(r.Key) || record.Hidden(r.Slot, r.Key)
			if err != nil || r.Slot != ownSlot || !own {
				return true
			}
			data = data[size:]
		}
	}
}

// rest returns how long the cluster is left alone after the cut. Waiting for the store is no work
// for the cluster. But the primaries keep their captures for half of the time at most.
func (c *cut) rest(failure error) time.Duration {
	rest := restFactor * (c.pinned - c.waited)
	if c.full && failure == nil {
		rest = min(rest, maxRestAfterFull)
	}
	return max(rest, c.pinned)
}
