package browser

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/kvarchive"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtable"
)

// This file is a service with the program of docs/running.md. The test binary runs it as a process
// of its own if programVariable is set, so that a test can kill it.

const programVariable = "HESSONITE_TEST_PROGRAM"

// program has the arguments of a host. One without Peers runs alone.
type program struct {
	ID, Dir, Clients, Operators string
	Peers                       []string
	Archive                     string // a directory, or ""
	Migrates                    bool   // it is the release whose migration fails
	Schedule                    string // the name of its periodic chore; "" for no chores
	Spreads                     bool
	Plain                       bool // it has neither tables nor queues
	Hangs                       bool // its first table is never prepared
}

type user struct{ Email, Name, Note string }

// stuckUser is the record at which the migration fails. No page may show it.
const stuckUser = "user120@example.com"

var (
	users = kvtable.New("users", func(u user) kvtable.Key { return kvtable.K(u.Email) },
		kvtable.Options[user]{})
	_ = users.Index("name", func(u user) kvtable.Key { return kvtable.K(u.Name) })
	// The table invoices stays empty.
	invoices = kvtable.New("invoices", func(id int) kvtable.Key { return kvtable.K(id) },
		kvtable.Options[int]{})
	letters = kvqueue.New[string]("letters", kvqueue.Options{})
)

func runProgram(arguments string) error {
	var p program
	if err := json.Unmarshal([]byte(arguments), &p); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	go func() { // the input ends with the test, however that ends
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(1)
	}()
	o := kvhost.Options{Dir: p.Dir, Log: slog.Default(), Parts: p.parts()}
	if p.Peers != nil {
		o.Cluster, o.ID, o.Peers = "orders", p.ID, p.Peers
		o.Node.SyncBytesPerSecond = 32 << 10 // so that a full copy outlasts the test
	}
	if p.Spreads {
		o.Spread, o.SplitFloor, o.Node.SyncBytesPerSecond = true, 64<<10, 0
	}
	h, err := kvhost.Start(ctx, o,
		kvhost.Serve(p.Clients, kvhttp.AdminOptions{}, routes),
		kvhost.ServeOperators(p.Operators,
			kvhttp.AdminOptions{Token: os.Getenv("KVCTL_TOKEN")}, nil))
	if err != nil {
		return err
	}
	<-ctx.Done()
	return h.Close()
}

// hangingTable stands for one whose index takes long to build.
type hangingTable struct{ *kvtable.Table[user] }

func (hangingTable) Prepare(ctx context.Context, _ *kv.Node) error {
	<-ctx.Done()
	return ctx.Err()
}

func (p program) parts() []kv.Part {
	if p.Plain {
		return nil
	}
	if p.Hangs {
		return []kv.Part{hangingTable{users}}
	}
	if p.Migrates {
		kvtable.NewMigration("plan", users, func(_ *kv.Tx, u user) error {
			if u.Email == stuckUser {
				return errors.New(u.Email + " has no plan")
			}
			return nil
		})
	}
	parts := []kv.Part{users, invoices,
		kvqueue.Worker(letters, 2, func(context.Context, *kv.Node, *kvqueue.Job[string]) error {
			panic("no printer")
		})}
	if p.Schedule != "" {
		parts = append(parts, choreParts(p.Schedule)...)
	}
	if p.Archive != "" {
		parts = append(parts, kvarchive.Part(kvarchive.Dir(p.Archive), kvarchive.Options{}))
	}
	return parts
}

// routes lets a test write. A request may be repeated.
func routes(n *kv.Node) http.Handler {
	putUsers := func(tx *kv.Tx, count int, note string) (err error) {
		for i := range count {
			email := fmt.Sprintf("user%d@example.com", i)
			err = errors.Join(err, users.Put(tx, user{email, fmt.Sprint("User ", i), note}))
		}
		return err
	}
	mux := http.NewServeMux()
	for path, write := range map[string]func(*kv.Tx) error{
		"/fill": func(tx *kv.Tx) error {
			err := putUsers(tx, 240, "")
			for i := range 7 {
				err = errors.Join(err, letters.Put(tx, "later", kvqueue.Delay(24*time.Hour),
					kvqueue.Coalesce(fmt.Sprint(i))))
			}
			return err
		},
		"/plain": func(tx *kv.Tx) error {
			for i := range 300 {
				tx.Set(fmt.Append(nil, "key/", i), []byte("value"))
			}
			return nil
		},
		"/grow":  func(tx *kv.Tx) error { return putUsers(tx, 240, strings.Repeat("x", 16<<10)) },
		"/panic": func(tx *kv.Tx) error { return letters.Put(tx, "now") },
	} {
		mux.HandleFunc("POST "+path, func(w http.ResponseWriter, r *http.Request) {
			if err := n.Transact(r.Context(), write); err != nil {
				http.Error(w, err.Error(), kvhttp.StatusCode(err))
			}
		})
	}
	addChoreRoutes(mux, n)
	return mux
}
