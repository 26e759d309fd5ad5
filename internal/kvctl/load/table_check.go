package load

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/client"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/rawtable"
)

// kvctl does not know the Go types of a table, nor which indexes the service has by now. So this
// file asks the service to build and check them. Package kvtable answers.

const (
	// checkPatience is how long kvctl waits while no process works on its request.
	checkPatience = 5 * time.Second
	checkPoll     = 100 * time.Millisecond
)

// tableState is what the cluster has of a table's list of indexes.
type tableState struct {
	schema format.Schema // one of the copies
	// damaged says that copies are missing or differ, or that queries cannot find a built index.
	damaged bool
	// asked says that a check was requested, and has not succeeded.
	asked bool
}

// lacksIndexes reports whether the table is unusable until a program has checked it. had says that
// the table has indexes in the source of the records.
func (s tableState) lacksIndexes(had bool) bool {
	unbuilt := slices.ContainsFunc(s.schema.Indexes, func(x format.Index) bool {
		return x.Kept() && (!x.Built || x.Unique != x.Claimed)
	})
	return s.damaged || (s.asked && unbuilt) || (had && s.schema.Last == 0)
}

// readTableState reads the copies of a table's list of indexes, and whether a check is due.
func readTableState(
	ctx context.Context, c *console.Console, d *client.Data, t format.Layout,
) (s tableState, _ error) {
	request, err := d.ReadAll(ctx, c, admin.Query{Key: t.Request()})
	if err != nil {
		return s, err
	}
	copies, err := d.ReadAll(ctx, c, admin.Query{Prefixes: []admin.KeyPrefix{t.AllSchemas()}})
	if err != nil {
		return s, err
	}
	s.asked = len(request) > 0
	if len(copies) == 0 {
		return s, nil
	}
	s.schema, _ = format.DecodeSchema(copies[0].Value) // a write reports one that is unknown
	s.damaged = len(copies) < len(t.Schemas()) || slices.ContainsFunc(copies,
		func(e admin.Entry) bool { return !bytes.Equal(e.Value, copies[0].Value) })
	for _, x := range s.schema.Indexes {
		if x.Built && x.Kept() && !s.schema.Flags(x) {
			built, err := d.ReadAll(ctx, c, admin.Query{Key: t.Built(x.Name)})
			if err != nil {
				return s, err
			}
			s.damaged = s.damaged || len(built) == 0
		}
	}
	return s, nil
}

// showsIndexes reports whether an entry of a table shows that the table has had indexes.
func showsIndexes(e admin.Entry) bool {
	r, err := rawtable.Decode(e.Key, e.Value)
	return len(e.Indexes) > 0 || (err == nil && len(r.Indexed) > 0)
}

// checkRequest is a request to the service to check a table. It stays in the cluster until a
// process has answered, so a service that is stopped finds it when it starts.
type checkRequest struct {
	table   format.Layout
	version kv.Version
	giveUp  time.Time // unless a process has begun

	answered bool
	failure  string // the error in the answer
}

// requestCheck asks the service to check a table. awaitCheck waits for the answer.
func requestCheck(
	ctx context.Context, c *console.Console, d *client.Data, t format.Layout,
) (*checkRequest, error) {
	w := admin.Write{Action: admin.Set}
	w.Add(admin.Entry{Key: t.Request()})
	o, err := d.WriteWithRetry(ctx, c, w)
	return &checkRequest{table: t, version: o.Version, giveUp: time.Now().Add(checkPatience)}, err
}

// awaitCheck waits for the answer, as long as a process works on it.
func awaitCheck(ctx context.Context, c *console.Console, d *client.Data, r *checkRequest) error {
	due := console.EveryFewSeconds()
	for pause := checkPoll; ; pause = min(pause+checkPoll, time.Second) {
		checker, err := d.ReadAll(ctx, c, admin.Query{Key: r.table.Checker()})
		if err != nil {
			return err
		}
		request, err := d.ReadAll(ctx, c, admin.Query{Key: r.table.Request()})
		if err != nil {
			return err
		}
		switch {
		case len(request) == 0:
			r.answered = true
			return nil
		case len(request[0].Value) > 0:
			r.answered = true
			r.failure = string(request[0].Value)
			return nil
		case len(checker) > 0:
			r.giveUp = time.Now().Add(checkPatience)
			if due() {
				fmt.Fprintf(c.Errs, "The service is checking table %s.\n",
					console.Escape(r.table.Name()))
			}
		case time.Now().After(r.giveUp):
			return nil
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// trouble says why the table is not known to be right, or returns "".
func (r *checkRequest) trouble() string {
	switch {
	case r.failure != "":
		return fmt.Sprintf("The service could not repair table %s: %s", r.table.Name(), r.failure)
	case !r.answered:
		return fmt.Sprintf("No running program has checked the indexes of table %s. The service "+
			"does that when it starts.", r.table.Name())
	}
	return ""
}

// shortPatience replaces checkPatience once a request has had no answer. The cluster is probably a
// new one then, and each of its tables would cost the whole wait.
const shortPatience = 2 * time.Second
