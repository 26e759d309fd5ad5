// Signup keeps users in a table, and welcomes each by a background job. It is the program of
// docs/guide.md, and runs as one process or on three hosts.
//
//	go run -C examples ./signup ann@example.com
package main

import (
	"context"
	"flag"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhost"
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

// start builds the indexes, and runs jobs until the node closes.
func start(ctx context.Context, n *kv.Node, send func(to string) error) error {
	if err := users.Prepare(ctx, n); err != nil {
		return err
	}
	n.Go(func(ctx context.Context) {
		_ = welcomes.Work(ctx, n, 8, func(_ context.Context, j *kvqueue.Job[string]) error {
			return send(j.Value) // after an error, the job runs again
		})
	})
	return nil
}

func main() {
	id := flag.String("id", "a", "this host")
	peers := flag.String("peers", "a=127.0.0.1:7001", "all hosts, as ID=HOST:PORT,…")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	h, err := kvhost.Open(ctx, kvhost.Recommended(kvhost.Options{
		Cluster: "signup", ID: *id, Dir: "data/" + *id, Peers: strings.Split(*peers, ","),
	}))
	if err != nil {
		log.Fatal(err)
	}
	defer h.Close()
	if err := serve(ctx, h); err != nil {
		log.Print(err)
	}
}

// serve signs up the addresses on the command line, and runs until the process is told to stop.
func serve(ctx context.Context, h *kvhost.Host) error {
	n, send := h.Node(), func(to string) error { log.Printf("welcome, %q", to); return nil }
	if err := h.Ready(ctx); err != nil {
		return err
	} else if err := start(ctx, n, send); err != nil {
		return err
	}
	for _, email := range flag.Args() {
		if err := signUp(ctx, n, email); err != nil {
			log.Print(err)
		}
	}
	newest, err := byJoined.List(n.Reader(ctx),
		kvtable.Query{Prefix: kvtable.K("example.com"), Reverse: true, Limit: 10})
	if err != nil {
		return err
	}
	log.Printf("the newest users of example.com: %q", newest.Items)
	<-ctx.Done()
	return nil
}
