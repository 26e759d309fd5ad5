package kvtable

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/tableformat"
)

// This file keeps a table's list of the builds that use it, and says when one of them must check.

const (
	// attendEvery is how often a process looks at the list. One that ends sooner leaves no trace.
	attendEvery = 30 * time.Second
	// goneAfter is after how long a silence a build counts as ended.
	goneAfter = 6 * attendEvery
	// settleFor lets a build come back that was only cut off, before another one repairs.
	settleFor = 2 * attendEvery
	// checkAfter is how long a process runs before it checks. A deployment is mostly over by then.
	checkAfter = 10 * time.Minute
	// restFactor times as long as a check has taken lies between it and the next of the same build.
	restFactor  = 10
	maxPrograms = 64
)

type (
	checks = tableformat.Checks
	build  = tableformat.Build
)

// thisProgram returns a hash of the executable. A version or a commit would not do: it may be
// missing, and stays the same if flags or replaced modules change a function.
func thisProgram() string {
	path, _ := os.Executable() // by now, a deployment may have put another file there
	for _, path := range []string{"/proc/self/exe", path} {
		if sum, err := hashFile(path); err == nil {
			return fmt.Sprintf("%.8x", sum)
		}
	}
	info, _ := debug.ReadBuildInfo()
	return fmt.Sprintf("%.8x", sha256.Sum256(fmt.Append(nil, info)))
}

func hashFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	h := sha256.New()
	_, err = io.Copy(h, f)
	return h.Sum(nil), err
}

// ownBuild returns this process as the list has it.
func (t *table) ownBuild(n *kv.Node) build {
	own := build{Program: checkerOf(n).program()}
	for _, x := range t.indexes {
		own.Indexes = append(own.Indexes, x.name)
	}
	slices.Sort(own.Indexes)
	return own
}

func (t *table) readChecks(r kv.Reader) (checks, error) {
	it, err := lookUp(r, t.keys.Checks())
	return tableformat.DecodeChecks(it.Value), err
}

// editChecks lets edit change the list, and this build's place in it. It does not call edit for a
// table that has no index, so nothing comes back into one that was deleted.
func (t *table) editChecks(
	ctx context.Context, n *kv.Node, edit func(c *checks, own *build, now time.Time),
) error {
	ctx, cancel := context.WithTimeout(ctx, checkerLease)
	defer cancel()
	own := t.ownBuild(n)
	return n.Transact(ctx, func(tx *kv.Tx) error {
		it, s, err := t.withSchema(tx, t.keys.Checks())
		if err != nil || !slices.ContainsFunc(s.Indexes, storedIndex.Kept) {
			return err
		}
		c, now := tableformat.DecodeChecks(it.Value), tx.Now().UTC()
		edit(&c, attend(&c, own, now), now)
		if value := c.Encode(); !bytes.Equal(value, it.Value) {
			tx.Set(it.Key, value)
		}
		return nil
	})
}

// attend notes that a build runs, and takes out those that have ended. It returns the build's place.
//
// A build that is alone writes nothing. So a newcomer gives the others time to notice it.
func attend(c *checks, own build, now time.Time) *build {
	if !slices.ContainsFunc(c.Builds, own.Is) {
		if len(c.Builds) == 1 {
			c.Builds[0].Seen = now
		}
		own.Seen = now
		c.Builds = append(c.Builds, own)
		c.Programs = append(slices.DeleteFunc(c.Programs,
			func(p string) bool { return p == own.Program }), own.Program)
		c.Programs = c.Programs[max(0, len(c.Programs)-maxPrograms):]
	}
	isGone := func(b build) bool { return !b.Is(own) && now.Sub(b.Seen) > goneAfter }
	for _, gone := range c.Builds {
		for i, b := range c.Builds {
			if isGone(gone) && slices.ContainsFunc(b.Indexes, gone.Declares) {
				c.Builds[i].Doubted = now // it may have written its own keys until now
			}
		}
	}
	c.Builds = slices.DeleteFunc(c.Builds, isGone)
	place := &c.Builds[slices.IndexFunc(c.Builds, own.Is)]
	if len(c.Builds) > 1 && now.Sub(place.Seen) >= attendEvery {
		place.Seen = now
	}
	return place
}

// isDue reports whether a build should check the table.
func isDue(b *build, now time.Time) bool {
	last := b.Checked
	rested := now.Sub(last.Ended) >= restFactor*last.Ended.Sub(last.Began)
	switch {
	case now.Sub(b.Doubted) < settleFor:
		return false
	case last.Ended.IsZero():
		return true
	case b.Doubted.After(last.Began) || last.Early:
		return rested || last.Waiting != nil
	}
	// Somebody may have mended what the status warns of.
	return !last.IsClean() && rested && now.Sub(last.Ended) >= checkAfter
}

// isShared reports whether another build that declares an index may be running.
func isShared(c checks, own build, index string) bool {
	return slices.ContainsFunc(c.Builds,
		func(b build) bool { return !b.Is(own) && b.Declares(index) })
}
