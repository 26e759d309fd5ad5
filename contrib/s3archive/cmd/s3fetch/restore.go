package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/kvctl"
	"github.com/hessonite/kv/kvarchive"
	"github.com/hessonite/kv/kvhost"
)

// staleAfter is how much older than the time of -at a cut may be without -yes.
const staleAfter = 15 * time.Minute

// restore streams a cut into the directory of a host. Only the first peer downloads the files.
func (j job) restore(
	ctx context.Context, store kvarchive.Store, m kvarchive.Moment, at time.Time,
) error {
	var key []byte
	if j.dirKeyFile != nil {
		keys, err := kvctl.ReadDirKeys(*j.dirKeyFile)
		if err != nil {
			return fmt.Errorf("-encryption-key-file: %w", err)
		}
		key = keys[0]
	}
	ctx, closeFiles := context.WithCancel(ctx)
	defer closeFiles()
	c, err := kvarchive.Describe(ctx, store, m)
	if err != nil {
		return err
	}
	fmt.Fprintf(os.Stderr, "The cut is of %s, in timeline %s.\n",
		m.Time.Format(time.RFC3339Nano), m.Timeline)
	if c.Entries >= 0 {
		fmt.Fprintf(os.Stderr, "Its full files have %d keys. %d writes and deletions follow.\n",
			c.Entries, c.Changes)
	}
	if gap := at.Sub(m.Until); gap > staleAfter && at.Before(time.Now()) && !j.yes {
		return fmt.Errorf("the archive has nothing of the %v before that time; to go on, give -yes",
			gap.Round(time.Second))
	}
	var printed time.Time
	var downloaded int64
	var groups []kvhost.GroupBackup
	for i, files := range c.Open(ctx, store, func(read int64) {
		if time.Since(printed) >= 2*time.Second || read == c.Bytes && downloaded < read {
			printed = time.Now()
			fmt.Fprintf(os.Stderr, "%.1f of %.1f MB\n", float64(read)/1e6, float64(c.Bytes)/1e6)
		}
		downloaded = read
	}) {
		groups = append(groups, kvhost.GroupBackup{Name: c.Groups[i].Name, Files: files})
	}
	o := kvhost.Options{Cluster: cmp.Or(j.cluster, m.Cluster), ID: j.id, Dir: j.dir,
		Peers: strings.Split(j.peers, ","), Spread: c.Placement.Spread,
		SplitFloor: c.Placement.Floor, Node: kv.Options{EncryptionKey: key}}
	o.Copies = min(c.Placement.Copies, len(o.Peers))
	if err := kvhost.Restore(ctx, o, groups...); err != nil {
		return err
	}
	if downloaded == 0 {
		fmt.Printf("Peer %q will get the data from the peer whose ID sorts first.\n", j.id)
	} else {
		fmt.Printf("Peer %q has the data. Start it before any peer on which this has not run.\n",
			j.id)
	}
	return nil
}
