// Signup keeps users in a table, welcomes each by a background job, and sends daily reports. It is
// the program of docs/guide.md, and runs as one process or on three hosts.
//
//	go run -C examples ./signup
//	curl -X POST 127.0.0.1:8001/users/ann@example.com
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtable"
)

type User struct {
	Domain, Email string
	Joined        time.Time
}

var (
	users = kvtable.New("users", func(u User) kvtable.Key { return kvtable.K(u.Domain, u.Email) },
		kvtable.Options[User]{Partitioned: true})
	byJoined = users.Index("joined", func(u User) kvtable.Key {
		return kvtable.K(u.Domain, u.Joined)
	})
	welcomes = kvqueue.New[string]("welcomes", kvqueue.Options{Timeout: time.Minute})
)

// signUp stores the user and the job in one transaction: both exist, or neither does.
func signUp(ctx context.Context, n *kv.Node, email string) error {
	_, domain, _ := strings.Cut(email, "@")
	return n.Transact(ctx, func(tx *kv.Tx) error {
		if err := users.Insert(tx, User{domain, email, tx.Now()}); err != nil {
			return err
		}
		return welcomes.Put(tx, email)
	})
}

var (
	signups = users.Sum("signups", func(u User) (kvtable.Key, int64) {
		return kvtable.K(u.Domain), 1 // the key to count under, and the amount to add
	})
	reports = kvqueue.New[string]("reports", kvqueue.Options{Timeout: time.Minute})
)

// start prepares the table, schedules the report, and runs jobs until the node closes.
func start(ctx context.Context, n *kv.Node, send func(to, text string) error) error {
	if err := users.Prepare(ctx, n); err != nil {
		return err
	}
	n.Go(func(ctx context.Context) {
		_ = welcomes.Work(ctx, n, 8, func(_ context.Context, j *kvqueue.Job[string]) error {
			return send(j.Value, "welcome") // after an error, the job runs again
		})
	})
	n.Go(func(ctx context.Context) {
		_ = reports.Work(ctx, n, 1, func(ctx context.Context, j *kvqueue.Job[string]) error {
			total, err := signups.Get(n.Reader(ctx), kvtable.K(j.Value))
			if err != nil {
				return err
			}
			return send("boss@"+j.Value, fmt.Sprint("users: ", total.Sum))
		})
	})
	daily := kvqueue.Schedule{Cron: "0 9 * * *", Zone: "Europe/Berlin"}
	return reports.Repeat(ctx, n, "daily", daily, "example.com")
}

func routes(n *kv.Node) *http.ServeMux {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /users/{email}", func(w http.ResponseWriter, r *http.Request) {
		reply(w, "ok", signUp(r.Context(), n, r.PathValue("email")))
	})
	mux.HandleFunc("GET /newest/{domain}", func(w http.ResponseWriter, r *http.Request) {
		page, err := byJoined.List(n.Reader(r.Context()),
			kvtable.Query{Prefix: kvtable.K(r.PathValue("domain")), Reverse: true, Limit: 10})
		reply(w, page.Items, err)
	})
	return mux
}

func reply(w http.ResponseWriter, result any, err error) {
	if err != nil {
		http.Error(w, err.Error(), kvhttp.StatusCode(err))
		return
	}
	_ = json.NewEncoder(w).Encode(result)
}

func main() {
	id := flag.String("id", "a", "this host")
	peers := flag.String("peers", "a=127.0.0.1:7001", "all hosts, as ID=HOST:PORT,...")
	addr := flag.String("http", "127.0.0.1:8001", "the address for clients and kvctl")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, *id, *peers, *addr); err != nil && ctx.Err() == nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, id, peers, addr string) error {
	h, err := kvhost.Open(ctx, kvhost.Recommended(kvhost.Options{
		Cluster: "signup", ID: id, Dir: "data/" + id, Peers: strings.Split(peers, ","),
		Log: slog.Default(),
	}))
	if err != nil {
		return err
	}
	defer h.Close()
	if err := h.Ready(ctx); err != nil {
		return err
	}
	send := func(to, text string) error { log.Printf("mail to %q: %s", to, text); return nil }
	if err := start(ctx, h.Node(), send); err != nil {
		return err
	}
	mux := routes(h.Node())
	mux.Handle("/admin/", h.Admin(kvhttp.AdminOptions{Token: os.Getenv("KVCTL_TOKEN")}))
	server := &http.Server{Addr: addr, Handler: mux, ReadHeaderTimeout: 10 * time.Second}
	context.AfterFunc(ctx, func() { server.Close() })
	log.Print("serving on ", addr)
	return server.ListenAndServe()
}
