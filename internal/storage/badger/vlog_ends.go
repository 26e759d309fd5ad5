package badger

import (
	"os"

	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/vlog"
)

// noteEnds adds an end for the value logs before the newest one, unless there is one. META keeps it
// for the next process. On a full disk it may not, and the space has to be freed all the same.
func (e *Engine) noteEnds(r *renewal, newest uint64) error {
	if n := len(r.ends); n > 0 && r.ends[n-1].Last >= newest-1 {
		return nil
	}
	c, seq := r.of, make(chan uint64, 1)
	if err := e.do(func(*content) error { seq <- c.seq; return nil }); err != nil {
		return err
	}
	r.ends = append(r.ends, vlog.End{Last: newest - 1, Seq: <-seq})
	if err := e.dir.ChangeMeta(func(m *datadir.Meta) {
		m.Ends = vlog.EncodeEnds(c.id, r.ends)
	}); err != nil {
		e.log.Debug("cannot note what the value logs hold", "dir", e.o.Dir, "error", err)
	}
	return nil
}

// noteNext adds the next end if that value log has been finished.
func (e *Engine) noteNext(r *renewal) error {
	n := len(r.ends)
	if n == 0 {
		return nil
	}
	newest := r.ends[n-1].Last + 2
	if _, err := os.Stat(vlog.Path(r.of.dir, newest)); err != nil {
		return nil //nolint:nilerr // it is still being written
	}
	return e.noteEnds(r, newest)
}
