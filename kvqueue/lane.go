package kvqueue

import (
	"context"
	"fmt"
	"reflect"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/internal/table/keypart"
	"github.com/hessonite/kv/kvtable"
)

// Lane gives a job a fairness key, usually its tenant. The jobs with one key form a lane. part is
// one field of a key, as for kvtable.K. It may take 125 bytes in a key, where some characters need
// more than one. Put refuses a longer one with kv.ErrTooLarge.
//
// Lanes take turns, so a lane with a million jobs does not delay another's one. The jobs without a
// lane share one turn. A lane's jobs start in the order in which they are due, and at most
// Options.PerLane of them run at once. A job that fails goes to the back. The jobs are stored with
// the partition of that part, so a transaction on a tenant's records and jobs commits in one group.
func Lane(part any) PutOption { return func(c *putConfig) { c.Lane, c.fault = laneOf(part) } }

// CancelLane ends all work of a lane, such as that of a tenant that is deleted. It stops the lane's
// schedules, and then cancels its jobs that wait, run or are dead, as Cancel does. It returns their
// number, without the runs that had not begun. lane is what Lane has got.
//
// It works in small transactions, so jobs may still start meanwhile, and those that are put
// meanwhile may be left. After an error, call it again to cancel the rest.
func (q *Queue[T]) CancelLane(ctx context.Context, n *kv.Node, lane any) (int, error) {
	l, err := laneOf(lane)
	if err != nil {
		return 0, err
	}
	return q.store.CancelLane(ctx, n, l, q.options.KeepDone)
}

func laneOf(part any) (rawqueue.Lane, error) {
	encoded, err := encodePart("a lane", part)
	if err != nil {
		return "", err
	}
	l := rawqueue.Lane(keypart.Tag(encoded))
	if len(l) > rawqueue.MaxLaneSize {
		return "", fmt.Errorf("%w: a lane takes more than %d bytes in a key",
			kv.ErrTooLarge, rawqueue.MaxLaneSize-len("{#}"))
	}
	return l, nil
}

// encodePart returns one part as it is in a key. what names it in an error.
func encodePart(what string, part any) (_ string, err error) {
	defer func() {
		if recover() != nil {
			err = fmt.Errorf("%w: this %T cannot be %s", kv.ErrInvalid, part, what)
		}
	}()
	// The panics are for types that are no parts, and for nil.
	key := kvtable.K(reflect.Indirect(reflect.ValueOf(part)).Interface())
	if len(keypart.Split(key.String())) != 1 {
		return "", fmt.Errorf("%w: %s is exactly one part of a key", kv.ErrInvalid, what)
	}
	return key.String(), nil
}
