package kvqueue

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/jsonvalue"
	"github.com/hessonite/kv/internal/rawqueue"
)

// This file decides what becomes of a job that has data in a field which the consumer's type lacks.
// No other job gets here.

// errLeft ends a try before its handler is called. The job waits again, and has used up no try.
var errLeft = errors.New("the job is left to a consumer that knows its fields")

// restAfterLeaving keeps a worker from spinning through a backlog that is not for it.
const restAfterLeaving = 100 * time.Millisecond

// leftPause returns how long a job waits that was left to another consumer.
func leftPause() time.Duration { return 250*time.Millisecond + rand.N(time.Second) }

// incompatibleError ends an attempt before its handler is called, because no running consumer knows
// these fields of the job. The job waits again, and has used up no attempt.
type incompatibleError []string

func (e incompatibleError) Error() string {
	return "no running consumer knows the fields " + strings.Join(e, ", ")
}

// incompatiblePause returns how long an incompatible job waits before a consumer looks at it again.
// It is short at first, because a producer is often only a little ahead of its consumers.
func incompatiblePause(age time.Duration) time.Duration {
	limit := min(max(age/4, 5*time.Second), 5*time.Minute)
	return limit - rand.N(limit/2)
}

// isDropped reports whether Options.Dropped has a field.
func (q *queue) isDropped(path string) bool {
	return slices.ContainsFunc(q.options.Dropped, func(dropped string) bool {
		return strings.EqualFold(dropped, path)
	})
}

// peers are the consumers of a queue at one time.
type peers struct {
	leases []string                       // their queue keys
	types  atomic.Pointer[rawqueue.Types] // read when a job first needs them
}

// notePeers lets the tries see the consumers that the watch cache has.
func (c *consumer) notePeers() { c.peers.Store(&peers{leases: slices.Clone(c.cache.members)}) }

// noteType tells the queue of the consumer's type, which must happen before it has a lease. A store
// that has used up its reserve must drain, so the consumer then goes without.
func (c *consumer) noteType(ctx context.Context) error {
	if len(c.valueType.Fields.Paths()) == 0 {
		return nil
	}
	err := c.node.Transact(ctx, func(tx *kv.Tx) error {
		return c.store.NoteType(tx, c.valueType)
	})
	if errors.Is(err, kv.ErrFull) {
		return nil
	}
	return err
}

// checkFields returns nil if the handler may have a job without its unknown fields.
func (c *consumer) checkFields(ctx context.Context, job rawqueue.Job, unknown []string) error {
	unknown = slices.DeleteFunc(unknown, c.isDropped)
	if len(unknown) == 0 {
		return nil
	}
	p := c.peers.Load()
	types := p.types.Load()
	if types == nil {
		read, err := c.store.Types(c.node.Reader(ctx, kv.Linearizable()))
		if err != nil {
			return errLeft
		}
		types = &read
		p.types.Store(types)
	}
	own := c.valueType.Fields
	held := own.Held(job.Data)
	for _, lease := range p.leases {
		other := types.FieldsOf(rawqueue.CapacityOf(lease).Type)
		// The other must lack nothing that this one knows, or the two would pass the job to and fro.
		if slices.ContainsFunc(unknown, other.Knows) &&
			!slices.ContainsFunc(jsonvalue.Compare(own, other).Dropped,
				func(path string) bool { return held[path] }) {
			return errLeft
		}
	}
	if job.Waived {
		return nil
	}
	needed := slices.DeleteFunc(slices.Clone(unknown), func(path string) bool {
		return types.Dropped(c.valueType, path)
	})
	if len(needed) > 0 {
		return incompatibleError(needed)
	}
	for _, pair := range types.Renamed {
		for i, has := range pair { // a later deployment may have renamed the field back
			lacks := pair[1-i]
			if _, found := held[lacks]; !found && own.Knows(lacks) && slices.Contains(unknown, has) {
				return fmt.Errorf("the job has the field %q and lacks %q, and one deployment has "+
					"put one in the place of the other; deploy a type with both fields until such "+
					"jobs are done", has, lacks)
			}
		}
	}
	return nil
}
