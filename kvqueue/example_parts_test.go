package kvqueue_test

import (
	"context"
	"fmt"
	"log"
	"time"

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

func ExamplePeriodic() {
	type Mail struct{ To string }
	mails := kvqueue.New[Mail]("mails", kvqueue.Options{})

	monthly := kvqueue.Schedule{Cron: "0 9 1 * *", Zone: "Europe/Berlin"}
	nightly := kvqueue.Schedule{Every: 24 * time.Hour, Offset: 3 * time.Hour} // 03:00 UTC
	parts := []kv.Part{
		kvqueue.Periodic(mails, "invoices", monthly, Mail{To: "books@example.com"}),
		kvqueue.Periodic(mails, "report", nightly, Mail{To: "boss@example.com"}),
	}

	h, err := kvhost.Start(context.Background(), kvhost.Options{Dir: "data"}, parts...)
	if err != nil {
		log.Fatal(err)
	}
	defer h.Close()
}
