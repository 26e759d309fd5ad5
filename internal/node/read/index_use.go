package read

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/internal/admit"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/scan"
	"github.com/hessonite/kv/internal/storage"
)

// indexUseLasts is how long after a scan the key index counts as in use. An engine in memory keeps
// its index for as long, if that fits.
const indexUseLasts = 10 * time.Minute

// indexUse knows when scans have read this node's key index. The engine cannot tell: it has an
// index on disk always, and in memory also after KeepIndex. If a primary went by that, members that
// take turns to lead would keep each other's indexes for ever.
type indexUse struct{ period atomic.Pointer[usePeriod] }

// usePeriod is a series of scans without a pause of indexUseLasts.
type usePeriod struct{ first, last time.Time }

func (u *indexUse) note() {
	now := time.Now()
	switch p := u.period.Load(); {
	case p == nil || now.Sub(p.last) >= indexUseLasts:
		u.period.Store(&usePeriod{now, now})
	case now.Sub(p.last) >= time.Second: // so that concurrent scans seldom write
		u.period.Store(&usePeriod{p.first, now})
	}
}

// IndexUsedSince reports whether scans are using the key index, and since when.
func (srv *Server) IndexUsedSince() (time.Time, bool) {
	p := srv.indexUse.period.Load()
	if p == nil || time.Since(p.last) >= indexUseLasts {
		return time.Time{}, false
	}
	return p.first, true
}

// scannedStore notes each read of an engine's key index. Only package scan gets it.
type scannedStore struct {
	scan.Store
	use *indexUse
}

// Keys implements storage.KeyIndex.
func (e *scannedStore) Keys(
	ctx context.Context, r storage.Range, reverse bool, f func(key []byte) bool,
) error {
	e.use.note()
	return e.Store.Keys(ctx, r, reverse, f)
}

// maxTurnWait is how long a page without a deadline waits for its turn.
const maxTurnWait = time.Minute

// awaitTurn lets pages of many slots take turns while a disk builds its key index. Each of them has
// to visit every slot, and together they would leave the build no processor time. The caller calls
// done when it has read its page.
func (srv *Server) awaitTurn(ctx context.Context, manySlots bool) (done func(), err error) {
	if !manySlots || srv.disk == nil || srv.engine.Index().State == storage.IndexReady {
		return func() {}, nil
	}
	page := admit.Claim{Bytes: 1}
	err = srv.unindexed.Enter(ctx, page, maxTurnWait)
	if err == kverr.ErrOverloaded {
		err = srv.state.Overload.Refuse(admit.Scans, "")
	}
	return func() { srv.unindexed.Leave(page) }, err
}
