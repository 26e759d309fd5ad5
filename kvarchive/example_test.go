package kvarchive_test

import (
	"context"
	"log"
	"os"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvage"
	"github.com/hessonite/kv/kvarchive"
)

func ExampleRun() {
	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{Dir: "data"}) // or Node of a kvhost.Host
	if err != nil {
		log.Fatal(err)
	}
	defer n.Close()

	store := kvarchive.Dir("/mnt/archive") // the same on all hosts, on another disk
	go func() {
		err := kvarchive.Run(ctx, n, store, kvarchive.Options{Keep: 72 * time.Hour})
		log.Print("the archive has stopped: ", err)
	}()
}

func ExampleFetch() {
	ctx, store := context.Background(), kvarchive.Dir("/mnt/archive")
	m, err := kvarchive.Find(ctx, store, time.Now().Add(-time.Hour), "")
	if err == nil {
		err = kvarchive.Fetch(ctx, store, m, "an-hour-ago") // for kvctl restore
	}
	if err != nil {
		log.Fatal(err)
	}
}

// parts are what the service gives to kvhost.Start.
var parts []kv.Part

func ExampleCipher() {
	store := kvarchive.Dir("/mnt/archive")
	cipher, err := kvage.New(kvage.Keys{Public: os.Getenv("BACKUP_PUBLIC_KEY")})
	if err != nil {
		log.Fatal(err)
	}
	parts = append(parts, kvarchive.Part(store, kvarchive.Options{Cipher: cipher}))
}
