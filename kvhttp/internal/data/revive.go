package data

import (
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
