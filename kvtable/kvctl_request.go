package kvtable

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv"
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
func (t *table) serveRequest(ctx context.Context, n *kv.Node, seen *bool) error {
	request, err := lookUp(n.Reader(ctx), t.keys.Request())
	if request.Exists() && len(request.Value) == 0 && t.letOthersAnswer(ctx, n) {
		*seen = true
		request, err = lookUp(n.Reader(ctx), t.keys.Request())
	}
	if err != nil {
		return err
	}
	if request.Exists() && len(request.Value) == 0 {
		*seen = true
		if takeLease(ctx, n, t.keys.Checker(), nil) {
			n.Go(func(ctx context.Context) {
				keepLease(ctx, n, t.keys.Checker(), func() []byte { return nil },
					func() { t.answer(ctx, n, request.Version) })
			})
		}
		return errRequested
	}
	succeeded := *seen && !request.Exists()
	*seen = false
	if succeeded { // the checker may lack an index of this program
		return t.restoreIndexes(ctx, n, false)
	}
	return nil
}

// isRequested reports whether kvctl waits for a check.
func (t *table) isRequested(r kv.Reader) (bool, error) {
	request, err := lookUp(r, t.keys.Request())
	return request.Exists() && len(request.Value) == 0, err
}

// letOthersAnswer pauses if this program lacks an index of the table, and reports whether it has.
// A program that declares them all gives kvctl the better answer.
func (t *table) letOthersAnswer(ctx context.Context, n *kv.Node) bool {
	s, _ := t.readSchema(n.Reader(ctx), t.keys.AnySchema()) // an error shows in the next step
	return t.lacksIndex(s) && sleep(ctx, 3*pause)
}

func (t *table) lacksIndex(s schema) bool {
	return slices.ContainsFunc(s.Indexes,
		func(x storedIndex) bool { return x.Kept() && t.declared(x) == nil })
}

// awaitCheck waits until no check is requested any more.
func (t *table) awaitCheck(ctx context.Context, n *kv.Node) {
	for errors.Is(t.serveRequest(ctx, n, new(bool)), errRequested) && sleep(ctx, pause) {
	}
}

// answer checks the table, and then deletes the request or stores the error in it. If a write
// fails here, or kvctl has asked again meanwhile, the request stays and is served again.
func (t *table) answer(ctx context.Context, n *kv.Node, request kv.Version) {
	err := t.restoreIndexes(ctx, n, true)
	if ctx.Err() != nil {
		return
	} else if err == nil {
		_ = n.Delete(ctx, t.keys.Request(), kv.IfVersion(request))
	} else {
		_ = n.Set(ctx, t.keys.Request(), fmt.Appendf(nil, "%.1000v", err), kv.IfVersion(request),
			kv.TTL(failureKept))
	}
}

// restoreIndexes takes the steps of Prepare. The check comes before the build, because a table that
// was deleted under writers may have records that list entries which are gone.
func (t *table) restoreIndexes(ctx context.Context, n *kv.Node, check bool) (err error) {
	defer asError(&err)
	if err := t.mendSchema(ctx, n, false); err != nil {
		return err
	}
	var kept []*index
	for _, x := range t.indexes {
		stored, err := t.lookUp(ctx, n, x.name)
		if err == nil && !stored.Dropped {
			kept, err = append(kept, x), x.register(ctx, n)
		}
		if err != nil {
			return err
		}
	}
	if check {
		_, err = t.check(ctx, n)
	}
	if err != nil {
		return err
	}
	return t.completeAll(ctx, n, kept)
}
