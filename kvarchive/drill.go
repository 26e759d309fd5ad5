package kvarchive

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/hessonite/kv"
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
}

var errNoCut = errors.New("there is no cut yet")

// keepDrilling restores the last cut now and then. A single failure is not shown: the cut may have
// been on its way to the store.
func (a *archive) keepDrilling(ctx context.Context) {
	failures := 0
	for pause := a.Every; wait.Sleep(ctx, pause) == nil; {
		var d drillResult
		if !a.read(ctx, drillSuffix, &d) || d.Restored != a.restoredAt() {
			d = drillResult{Restored: a.restoredAt()}
		}
		pause = a.DrillEvery - a.node.Now().Sub(d.Succeeded)
		if pause > 0 && pause <= a.DrillEvery {
			continue
		}
		err := a.drill(ctx)
		switch pause = a.Every; {
		case errors.Is(err, errNoCut), ctx.Err() != nil:
			continue
		case err == nil:
			failures, d.Succeeded, d.Failure = 0, a.node.Now(), ""
			pause = a.DrillEvery
		default:
			a.log.Warn("a drill of the archive has failed", "error", err)
			if failures++; failures == 1 {
				continue
			}
			d.Failure, d.FailureUntil = survey.Text(err), a.node.Now().Add(a.DrillEvery)
			pause = min(a.DrillEvery/4, time.Hour)
		}
		a.saveDrill(ctx, d)
	}
}

func (a *archive) saveDrill(ctx context.Context, d drillResult) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	text, err := json.Marshal(d)
	if err == nil {
		err = a.node.Set(ctx, a.key(drillSuffix), text)
	}
	if err != nil && ctx.Err() == nil {
		a.log.Warn("the outcome of a drill was not noted", "error", err)
	}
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
	n, err := kv.Open(ctx, kv.Options{Dir: dir, EncryptionKey: key})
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
