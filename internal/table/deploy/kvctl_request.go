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
// The request comes after a rewind or an import. It is a key among the marks, which the sweepers
// watch, and stays until a program has run Check. A program that lacks an index waits a moment, so
// that one with all of them answers. Prepare waits up to 10 s for the answer, and to the end if a
// record would refuse it. Package orders answers what else kvctl asks.

const failureKept = time.Hour // how long the error of a check stays in the request's key

// errRequested makes the sweeper look again soon, so that it notices a checker that has died.
var errRequested = errors.New("kvtable: a check of the table is requested")

// serveRequest starts a check that is requested, unless another process is the checker. seen
// belongs to the sweeper, and says that there has been a request since the last answer.
func serveRequest(ctx context.Context, n *kv.Node, t *table.Table, seen *bool) error {
	request, err := table.LookUp(n.Reader(ctx), t.Keys.Request())
	if err != nil {
		return err
	}
	if isUnanswered(request) && orders.LetOthersAnswer(ctx, n, t) {
		*seen = true
		request, err = table.LookUp(n.Reader(ctx), t.Keys.Request())
		if err != nil {
			return err
		}
	}
	if isUnanswered(request) {
		*seen = true
		if steps.TakeLease(ctx, n, t.Keys.Checker(), nil) {
			n.Go(func(ctx context.Context) {
				steps.KeepLease(ctx, n, t.Keys.Checker(), func() []byte { return nil },
					func() { answerRequest(ctx, n, t, request.Version) })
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
	if err != nil {
		return false, err
	}
	return isUnanswered(request), nil
}

// isUnanswered reports whether the key of the request exists, and holds no error of a check.
func isUnanswered(request kv.Item) bool {
	return request.Exists() && len(request.Value) == 0
}

// awaitCheck waits until no check is requested any more.
func awaitCheck(ctx context.Context, n *kv.Node, t *table.Table) {
	for {
		err := serveRequest(ctx, n, t, new(bool))
		if !errors.Is(err, errRequested) {
			return
		}
		if !steps.Sleep(ctx, steps.Pause) {
			return
		}
	}
}

// answerRequest checks the table, and then deletes the request or stores the error in it. If a
// write fails here, or kvctl has asked again meanwhile, the request stays and is served again.
func answerRequest(ctx context.Context, n *kv.Node, t *table.Table, request kv.Version) {
	err := restoreIndexes(ctx, n, t, true)
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		text := fmt.Appendf(nil, "%.1000v", err)
		_ = n.Set(ctx, t.Keys.Request(), text, kv.IfVersion(request), kv.TTL(failureKept))
		return
	}
	_ = n.Delete(ctx, t.Keys.Request(), kv.IfVersion(request))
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
		if err != nil {
			return err
		}
		if stored.Dropped {
			continue
		}
		if err := indexing.Register(ctx, n, x); err != nil {
			return err
		}
		kept = append(kept, x)
	}
	if check {
		if _, err := Check(ctx, n, t); err != nil {
			return err
		}
	}
	return indexing.CompleteAll(ctx, n, t, kept)
}
