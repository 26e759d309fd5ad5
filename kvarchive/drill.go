package kvarchive

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/node"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/internal/wait"
)

const drillSuffix = ":drill"

// drillResult is what the host that drills tells the holder, in a key of the cluster.
type drillResult struct {
	Restored  int64     `json:"restored"` // as in origin
	Succeeded time.Time `json:"succeeded,omitzero"`
	Failure   string    `json:"failure,omitempty"` // of the last two drills
	// FailureUntil ends a failure that no later drill confirms, because drills were switched off.
	FailureUntil time.Time `json:"failure_until,omitzero"`

	// These are written before a drill, so that one which never ends shows. Earlier releases leave
	// them out.
	Host  string        `json:"host,omitempty"`
	Every time.Duration `json:"every,omitempty"`
	Since time.Time     `json:"since,omitzero"` // when the first drill began
}

// trouble returns what is wrong with the drills, or "". every is the holder's DrillEvery.
func (d drillResult) trouble(now time.Time, every time.Duration) string {
	since := d.Succeeded
	if since.IsZero() {
		since = d.Since
	}
	switch {
	case d.Failure != "" && now.Before(d.FailureUntil):
		return "a drill has failed: " + d.Failure
	case !since.IsZero() && now.Sub(since)/2 > cmp.Or(d.Every, every):
		return fmt.Sprintf("no drill has succeeded since %s: one hangs, or %s no longer runs them; "+
			"if none is wanted, call kvarchive.RetireDrills", since.UTC().Format(time.RFC3339),
			cmp.Or(d.Host, "their host"))
	}
	return ""
}

// RetireDrills makes the cluster forget the drills of an archive, so that its status stops missing
// them. Call it once no host has Options.DrillDir any more. name is Options.Name.
func RetireDrills(ctx context.Context, n *kv.Node, name string) error {
	a := archive{Options: Options{Name: cmp.Or(name, defaultName)}}
	var b kv.Batch
	b.Delete(a.key(drillSuffix))
	if _, err := n.Write(ctx, &b); err != nil {
		return fmt.Errorf("kvarchive: %w", err)
	}
	return nil
}

var errNoCut = errors.New("there is no cut yet")

// keepDrilling restores the last cut now and then. A single failure is not shown: the cut may have
// been on its way to the store.
func (a *archive) keepDrilling(ctx context.Context) {
	failures := 0
	for pause := a.Every; wait.Sleep(ctx, pause) == nil; {
		var d drillResult
		pause = a.Every
		if a.load(ctx, drillSuffix, &d) != nil {
			continue
		}
		if d.Restored != a.restoredAt() {
			d = drillResult{Restored: a.restoredAt()}
		}
		now, host := a.node.Now(), a.node.Status().ID
		if node.InFuture(d.Succeeded, now) || node.InFuture(d.Since, now) {
			d.Succeeded, d.Since = time.Time{}, time.Time{}
		}
		if d.Since.IsZero() || d.Host != host || d.Every != a.DrillEvery {
			d.Host, d.Every = host, a.DrillEvery
			if d.Since.IsZero() {
				d.Since = now
			}
			if !a.saveDrill(ctx, d) {
				continue
			}
		}
		pause = a.DrillEvery - now.Sub(d.Succeeded)
		if pause > 0 && pause <= a.DrillEvery {
			continue
		}
		err := a.drill(ctx)
		pause = a.Every
		switch {
		case errors.Is(err, errNoCut), ctx.Err() != nil:
			continue
		case err == nil:
			failures = 0
			d.Succeeded = a.node.Now()
			d.Failure = ""
			pause = a.DrillEvery
		default:
			a.log.Warn("a drill of the archive has failed", "error", err)
			failures++
			if failures == 1 {
				continue
			}
			d.Failure, d.FailureUntil = survey.Text(err), a.node.Now().Add(a.DrillEvery)
			pause = min(a.DrillEvery/4, time.Hour)
		}
		if !a.saveDrill(ctx, d) {
			pause = min(a.DrillEvery/4, time.Hour)
		}
	}
}

// saveDrill reports whether it has succeeded.
func (a *archive) saveDrill(ctx context.Context, d drillResult) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	text, err := json.Marshal(d)
	if err == nil {
		err = a.node.Set(ctx, a.key(drillSuffix), text, kv.Reserved())
	}
	if err != nil && ctx.Err() == nil {
		a.log.Warn("the outcome of a drill was not noted", "error", err)
	}
	return err == nil
}

// drill restores the groups of the last cut from the store, one after the other.
func (a *archive) drill(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, max(a.DrillEvery, a.Timeout))
	defer cancel()
	s, last, err := a.readState(ctx, stateSuffix)
	if err != nil || last.Number == 0 || s.Restored != a.restoredAt() {
		return errNoCut
	}
	c, err := Describe(ctx, a.store, Moment{cut: last.cutName, cipher: a.Cipher})
	if err != nil {
		return err
	}
	for _, files := range c.Open(ctx, a.store, nil) {
		dir := filepath.Join(a.DrillDir, "kvarchive-drill-"+a.Name)
		// A process that was killed may have left the folder.
		if err = removeStore(dir); err == nil {
			err = errors.Join(restoreInto(ctx, dir, files), removeStore(dir))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func removeStore(dir string) error {
	if err := datadir.CheckUnused(dir); err != nil {
		return err
	}
	return os.RemoveAll(dir)
}

func restoreInto(ctx context.Context, dir string, files []io.Reader) error {
	key := make([]byte, 32) // nobody keeps it, so a drill leaves nothing readable on the disk
	_, _ = rand.Read(key)   // cannot fail
	n, err := kv.Open(ctx, kv.Options{Dir: dir, EncryptionKey: key, Sync: kv.SyncNever})
	if err != nil {
		return err
	}
	var later []kv.RestoreOption
	for _, f := range files[1:] {
		later = append(later, kv.Incremental(f))
	}
	_, err = kv.Restore(ctx, n, files[0], later...)
	return errors.Join(err, n.Close())
}
