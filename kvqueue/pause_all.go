package kvqueue

import (
	"context"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/rawqueue"
)

// ResumeAll ends the pause of all jobs, with which a restore under another cluster name begins. It
// is what `kvctl jobs resume -all` does. A queue that was paused by itself stays paused.
func ResumeAll(tx *kv.Tx) { tx.Delete([]byte(rawqueue.AllPaused)) }

// allPausedPoll is how often a consumer looks whether the pause of all jobs has ended.
const allPausedPoll = time.Second

// awaitResumeAll returns once the jobs of the store may run.
func (c *consumer) awaitResumeAll(ctx context.Context) error {
	for warned := false; ; warned = true {
		paused, err := rawqueue.AreAllPaused(ctx, c.node)
		if err != nil || !paused {
			return err
		}
		if !warned {
			c.options.Logger.Warn("all jobs are paused, because this data is a copy",
				"remedy", "if they may run here: kvctl jobs resume -all")
		}
		if !sleep(ctx, allPausedPoll) {
			return ctx.Err()
		}
	}
}
