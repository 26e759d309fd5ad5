package browser

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvqueue"
)

// This file has what the program adds for the tests of the jobs dashboard.

var (
	// The value of a chore says how it ends.
	chores = kvqueue.New[string]("chores", kvqueue.Options{PerLane: 1, KeepDone: time.Hour,
		Backoff: func(int) time.Duration { return time.Hour }})
	// No host works on reports.
	reports = kvqueue.New[string]("reports", kvqueue.Options{})
)

func doChore(ctx context.Context, _ *kv.Node, j *kvqueue.Job[string]) error {
	switch how, _, _ := strings.Cut(j.Value, " "); how {
	case "hang":
		<-ctx.Done()
		return ctx.Err()
	case "fail":
		return errors.New("503 later")
	case "die":
		return kvqueue.Permanent(errors.New("550 gone"))
	}
	return nil
}

func choreParts(schedule string) []kv.Part {
	return []kv.Part{kvqueue.Worker(chores, 8, doChore),
		kvqueue.Periodic(chores, schedule, kvqueue.Schedule{Every: time.Second}, "die"),
		kvqueue.Periodic(reports, "yearly", kvqueue.Schedule{Cron: "@yearly"}, "")}
}

// flood is how many delayed chores a test cancels at once. A view reads so many however slow it is.
const flood = 900

// choreWrites may be repeated.
var choreWrites = map[string]func(*kv.Tx) error{
	"/chores": func(tx *kv.Tx) error {
		return errors.Join(chores.Put(tx, "greet ann", kvqueue.Unique("1")),
			chores.Put(tx, "fail joann", kvqueue.Unique("2")),
			chores.Put(tx, "hang", kvqueue.Unique("3"), kvqueue.Lane("acme")),
			chores.RepeatTx(tx, "usage", kvqueue.Schedule{Every: time.Second}, "",
				kvqueue.Lane("acme")),
			chores.RepeatTx(tx, "bill", kvqueue.Schedule{Cron: "@yearly"}, "",
				kvqueue.Lane("acme-eu")))
	},
	"/flood": func(tx *kv.Tx) error {
		_, err := tx.Get([]byte("flooded"))
		if !errors.Is(err, kv.ErrNotFound) {
			return err
		}
		tx.Set([]byte("flooded"), nil)
		for i := range flood {
			err := chores.Put(tx, "flood "+strings.Repeat("x", 200), kvqueue.Lane(i%30),
				kvqueue.Delay(time.Hour))
			if err != nil {
				return err
			}
		}
		return nil
	},
}

func addChoreRoutes(mux *http.ServeMux, n *kv.Node) {
	mux.Handle("/jobs", kvhttp.Jobs(n, kvhttp.JobsOptions{Admit: anybody}))
	for path, write := range choreWrites {
		mux.HandleFunc("POST "+path, func(w http.ResponseWriter, r *http.Request) {
			if err := n.Transact(r.Context(), write); err != nil {
				http.Error(w, err.Error(), kvhttp.StatusCode(err))
			}
		})
	}
	// The answer names the hosts that are the primaries of waiting chores.
	mux.HandleFunc("GET /primaries", func(w http.ResponseWriter, r *http.Request) {
		hosts, view := map[string]bool{}, n.View()
		for it, err := range n.Scan(r.Context(), append(chores.Prefix(), "l/w/"...), kv.KeysOnly()) {
			if err != nil {
				return
			}
			for _, g := range view.Groups {
				if g.Slots.Has(cluster.KeySlot(it.Key)) {
					hosts[g.Primary.Node.Host()] = true
				}
			}
		}
		fmt.Fprint(w, strings.Join(slices.Sorted(maps.Keys(hosts)), " "))
	})
}
