package kvhost

import (
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/rawqueue"
)

// pauseJobsFile is a file that an operator puts into a copy of a host's directory. The host then
// pauses all jobs of its cluster, and removes the file.
const pauseJobsFile = "PAUSE-JOBS"

// pauseJobsIfAsked keeps this host's consumers waiting until the pause is stored.
func (h *Host) pauseJobsIfAsked() {
	if h.cfg.Dir == "" || !holds(h.cfg.Dir, pauseJobsFile) {
		return
	}
	pending := rawqueue.PendingPauseOf(h.node)
	pending.Store(true)
	h.loops.Go(func() {
		for rawqueue.PauseAll(h.life, h.node) != nil { // the status says why the store fails
			if !sleep(h.life, time.Second) {
				return
			}
		}
		pending.Store(false)
		err := os.Remove(filepath.Join(h.cfg.Dir, pauseJobsFile))
		if err = errors.Join(err, disk.OS{}.Sync(h.cfg.Dir)); err != nil {
			h.cfg.Logger.Warn("the next start will pause all jobs again", "error", err)
		}
	})
}
