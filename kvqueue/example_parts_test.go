package kvqueue_test

import (
	"context"
	"fmt"
	"log"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvqueue"
)

func ExampleWorker() {
	type Mail struct{ To string }
	ctx, mails := context.Background(), kvqueue.New[Mail]("mails", kvqueue.Options{})
	send := func(_ context.Context, id string, m Mail) error {
		_, err := fmt.Println(id, m.To)
		return err
	}

	mail := func(ctx context.Context, n *kv.Node, j *kvqueue.Job[Mail]) error {
		return send(ctx, j.ID, j.Value)
	}
	h, err := kvhost.Start(ctx, kvhost.Options{Dir: "data"}, kvqueue.Worker(mails, 8, mail))
	if err != nil {
		log.Fatal(err)
	}
	defer h.Close()
}
