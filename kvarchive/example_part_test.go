package kvarchive_test

import (
	"context"
	"log"
	"os"
	"os/signal"
	"time"

	"github.com/hessonite/kv/kvarchive"
	"github.com/hessonite/kv/kvhost"
)

// A host keeps a restore point of every ten seconds for a month.
func ExamplePart() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	store := kvarchive.Dir("/mnt/archive") // the same on all hosts, on another disk
	backup := kvarchive.Part(store, kvarchive.Options{Keep: 30 * 24 * time.Hour})
	h, err := kvhost.Start(ctx, kvhost.Options{Dir: "data"}, backup)
	if err != nil {
		log.Fatal(err)
	}
	defer h.Close()
	<-ctx.Done()
}
