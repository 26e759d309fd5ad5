// Signup keeps users in a table, welcomes each by a background job, and sends daily reports. It is
// the program of docs/guide.md, and runs as one process or on three hosts.
//
//	go run -C examples ./signup
//	curl -X POST 127.0.0.1:8001/users/ann@example.com
package main

import (
	"context"
	"encoding/json"
	"errors"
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
func signUp(ctx context.Context, n *kv.Node, email string) (User, error) {
	_, domain, _ := strings.Cut(email, "@")
	return kv.TransactValue(ctx, n, func(tx *kv.Tx) (User, error) {
		u := User{domain, email, tx.Now()}
		return u, errors.Join(users.Insert(tx, u), welcomes.Put(tx, email))
	})
}

var send = func(to, text string) error { log.Printf("mail to %q: %s", to, text); return nil }

func welcome(_ context.Context, _ *kv.Node, j *kvqueue.Job[string]) error {
	return send(j.Value, "welcome") // after an error, the job runs again
}

var (
	signups = users.Sum("signups", func(u User) (kvtable.Key, int64) {
		return kvtable.K(u.Domain), 1 // the key to count under, and the amount to add
	})
	reports = kvqueue.New[string]("reports", kvqueue.Options{Timeout: time.Minute})
	daily   = kvqueue.Schedule{Cron: "0 9 * * *", Zone: "Europe/Berlin"}
)

func report(ctx context.Context, n *kv.Node, j *kvqueue.Job[string]) error {
	total, err := signups.Get(n.Reader(ctx), kvtable.K(j.Value))
	if err != nil {
		return err
	}
	return send("boss@"+j.Value, fmt.Sprint("users: ", total.Sum))
}

func routes(n *kv.Node) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /users/{email}", func(w http.ResponseWriter, r *http.Request) {
		u, err := signUp(r.Context(), n, r.PathValue("email"))
		reply(w, u, err)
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

var parts = []kv.Part{users, kvqueue.Worker(welcomes, 8, welcome),
	kvqueue.Worker(reports, 1, report), kvqueue.Periodic(reports, "daily", daily, "example.com")}

func main() {
	o := kvhost.Options{Parts: parts, Log: slog.Default()}
	flag.StringVar(&o.Dir, "dir", "data", "the directory of this host")
	flag.StringVar(&o.ID, "id", "", "the name of this host in -peers")
	peers := flag.String("peers", "", "all hosts, as ID=HOST:PORT,...")
	addr := flag.String("http", "127.0.0.1:8001", "the address for clients and kvctl")
	if flag.Parse(); *peers != "" {
		o.Cluster, o.Peers = "local", strings.Split(*peers, ",")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	admin := kvhttp.AdminOptions{Token: os.Getenv("KVCTL_TOKEN")}
	h, err := kvhost.Start(ctx, o, kvhost.Serve(*addr, admin, routes))
	if err != nil {
		log.Fatal(err)
	}
	defer h.Close()
	<-ctx.Done()
}
