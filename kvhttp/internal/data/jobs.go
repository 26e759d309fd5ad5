package data

import (
	"errors"
	"fmt"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/rawqueue"
)

// retry retries the dead job that has the entry's key.
func retry(tx *kv.Tx, e admin.Entry, s *step) error {
	q, place := rawqueue.Locate(e.Key)
	if rawqueue.StateOf(place) != rawqueue.IsDead {
		return fmt.Errorf("%w: %.200q is not the key of a dead job", kv.ErrInvalid, e.Key)
	}
	err := q.Retry(tx, rawqueue.IDOf(place))
	if err == nil {
		s.Done++
	} else if errors.Is(err, kv.ErrNotFound) {
		return nil
	}
	return err
}
