package deploy

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/indexing"
	"github.com/hessonite/kv/internal/table/orders"
	"github.com/hessonite/kv/internal/table/steps"
)

// This file answers kvctl's request to check a table. kvctl writes records without their Go types,
// so only a program can give a table back the indexes that it has lost.
//
// kvctl cannot decode records. It talks to the sweepers through keys among the marks, which they
// watch. A program that lacks an index waits a moment, so that one with all of them answers.
//
//   - A review comes before a rewind or an import writes. A program decodes each record, and says
//     which ones it cannot read, and which ones list other keys than their values have. An import
//     writes the latter with a mark. If no program answers, kvctl refuses only versions below the
//     table's.
//   - An order edits or deletes one record, or previews its deletion. Whoever deletes the order
//     decides its fate: a program, in the transaction that stores its answer, or kvctl, which
//     thereby withdraws it. An edit is part of that transaction, and compares a hash of the old
//     value. A deletion runs afterwards as DeleteAll, and renews the answer meanwhile. A program
//     that lacks an index, a reference or Expires waits 2 s before it begins, and any program
//     before it refuses with ErrSchema.
//   - A check comes after a rewind or an import. The request stays until a program has run Check.
//     Prepare waits up to 10 s for that, and to the end if a record would refuse it.

const failureKept = time.Hour // how long the error of a check stays in the request's key

// errRequested makes the sweeper look again soon, so that it notices a checker that has died.
var errRequested = errors.New("kvtable: a check of the table is requested")

// serveRequest starts a check that is requested, unless another process is the checker. seen
// belongs to the sweeper, and says that there has been a request since the last answer.
func serveRequest(ctx context.Context, n *kv.Node, t *table.Table, seen *bool) error {
	request, err := table.LookUp(n.Reader(ctx), t.Keys.Request())
	if request.Exists() && len(request.Value) == 0 && orders.LetOthersAnswer(ctx, n, t) {
		*seen = true
		request, err = table.LookUp(n.Reader(ctx), t.Keys.Request())
	}
	if err != nil {
		return err
	}
	if request.Exists() && len(request.Value) == 0 {
		*seen = true
		if steps.TakeLease(ctx, n, t.Keys.Checker(), nil) {
			n.Go(func(ctx context.Context) {
				steps.KeepLease(ctx, n, t.Keys.Checker(), func() []byte { return nil },
					func() { answer(ctx, n, t, request.Version) })
			})
		}
		return errRequested
	}
	succeeded := *seen && !request.Exists()
	*seen = false
	if succeeded { // the checker may lack an index of this program
		return restoreIndexes(ctx, n, t, false)
	}
	return nil
}

// isRequested reports whether kvctl waits for a check.
func isRequested(r kv.Reader, t *table.Table) (bool, error) {
	request, err := table.LookUp(r, t.Keys.Request())
	return request.Exists() && len(request.Value) == 0, err
}

// awaitCheck waits until no check is requested any more.
func awaitCheck(ctx context.Context, n *kv.Node, t *table.Table) {
	for errors.Is(serveRequest(ctx, n, t, new(bool)), errRequested) && steps.Sleep(ctx, steps.Pause) {
	}
}

// answer checks the table, and then deletes the request or stores the error in it. If a write
// fails here, or kvctl has asked again meanwhile, the request stays and is served again.
func answer(ctx context.Context, n *kv.Node, t *table.Table, request kv.Version) {
	err := restoreIndexes(ctx, n, t, true)
	if ctx.Err() != nil {
		return
	} else if err == nil {
		_ = n.Delete(ctx, t.Keys.Request(), kv.IfVersion(request))
	} else {
		_ = n.Set(ctx, t.Keys.Request(), fmt.Appendf(nil, "%.1000v", err), kv.IfVersion(request),
			kv.TTL(failureKept))
	}
}

// restoreIndexes takes the steps of Prepare. The check comes before the build, because a table that
// was deleted under writers may have records that list entries which are gone.
func restoreIndexes(ctx context.Context, n *kv.Node, t *table.Table, check bool) (err error) {
	defer steps.RecoverAsError(&err)
	if err := steps.MendSchema(ctx, n, t, false); err != nil {
		return err
	}
	var kept []*table.Index
	for _, x := range t.Indexes {
		stored, err := steps.CurrentIndex(ctx, n, t, x.Name)
		if err == nil && !stored.Dropped {
			kept, err = append(kept, x), indexing.Register(ctx, n, x)
		}
		if err != nil {
			return err
		}
	}
	if check {
		_, err = Check(ctx, n, t)
	}
	if err != nil {
		return err
	}
	return indexing.CompleteAll(ctx, n, t, kept)
}
