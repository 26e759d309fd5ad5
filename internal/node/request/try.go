package request

import (
	"slices"
	"sync"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/storage/record"
)

// Try is one try of a write, with what is known of the earlier ones.
type Try struct {
	// ID is zero in a first try on this node. If its outcome is unknown, its version is known.
	ID     record.WriteID
	Number uint64
	// After confines the try: only that term may carry it out, and only above that LSN.
	After cluster.Version

	// These describe the earlier tries whose outcome is unknown.
	Own      cluster.Version   // of one whose version is known
	Lost     []cluster.Version // for each term that may have got one: the lowest After
	LastLost uint64            // number of the last one
}

// MaxLost limits the terms in which a write may be lost. Then its sender gives up.
const MaxLost = 64

var tryPool = sync.Pool{New: func() any { return new(Try) }}

// NewTry returns an empty try from a pool. The caller releases it.
func NewTry() *Try { return tryPool.Get().(*Try) }

// Release returns t to the pool.
func (t *Try) Release() {
	*t = Try{}
	tryPool.Put(t)
}

// HasID reports whether the try has an ID. t may be nil.
func (t *Try) HasID() bool { return t != nil && t.ID.Sender != 0 }

// Repeated reports whether an earlier try has an unknown outcome. t may be nil.
func (t *Try) Repeated() bool { return t != nil && (len(t.Lost) > 0 || !t.Own.IsZero()) }

// Tag returns what the log needs to know of a try, which may be nil.
func (t *Try) Tag() replog.Tag {
	if !t.HasID() {
		return replog.Tag{}
	}
	return replog.Tag{ID: t.ID, After: t.After.LSN()}
}

// Begin makes t the next try with an ID.
func (t *Try) Begin(sender, number uint64, after cluster.Version) {
	t.Number, t.After = number, after
	if !t.HasID() {
		t.ID = record.WriteID{Sender: sender, Number: t.Number}
	}
}

// Lose notes that the outcome of the try is unknown.
func (t *Try) Lose() {
	if !t.HasID() {
		return
	}
	t.LastLost = t.Number
	i := slices.IndexFunc(t.Lost, func(v cluster.Version) bool {
		return routing.SameTerm(v, t.After)
	})
	if i < 0 {
		t.Lost = append(t.Lost, t.After)
	} else if t.After.LSN() < t.Lost[i].LSN() {
		t.Lost[i] = t.After
	}
}
