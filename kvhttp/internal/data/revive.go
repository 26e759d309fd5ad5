package data

import (
	"errors"
	"fmt"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/rawqueue"
)

// revive carries out admin.Revive for one schedule.
func revive(tx *kv.Tx, e admin.Entry, s *step) error {
	q, qkey := rawqueue.Locate(e.Key)
	series, ok := rawqueue.SeriesAt(qkey, e.Value)
	if !ok {
		return fmt.Errorf("%w: %.200q holds no schedule", kv.ErrInvalid, e.Key)
	}
	begun, err := q.Revive(tx, series)
	if begun {
		s.Done++
	}
	return err
}

// restoreTimer carries out admin.RestoreTimer for one job.
func restoreTimer(tx *kv.Tx, e admin.Entry, s *step) error {
	q, qkey := rawqueue.Locate(e.Key)
	j := rawqueue.JobAt(qkey, e.Value)
	if !j.IsTimer() || j.Lane() == "" {
		return fmt.Errorf("%w: %.200q holds no future job of a lane", kv.ErrInvalid, e.Key)
	}
	restored, err := q.Restore(tx, j)
	switch {
	case errors.Is(err, rawqueue.ErrFellDue), errors.Is(err, rawqueue.ErrAttempted),
		errors.Is(err, rawqueue.ErrKeyTaken):
		s.LeftOut = append(s.LeftOut, admin.LeftOut{Key: e.Key, Why: err.Error()})
	case err != nil:
		return err
	case restored:
		s.Done++
	default:
		s.Same++
	}
	return nil
}
