package kv_test

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/checkpoint"
)

// openWith opens a standalone node in memory that holds some entries, each given as "key=value".
func openWith(ctx context.Context, entries ...string) *kv.Node {
	n, err := kv.Open(ctx, kv.Options{})
	if err != nil {
		log.Fatal(err)
	}
	for _, e := range entries {
		key, value, _ := strings.Cut(e, "=")
		if err := n.Set(ctx, []byte(key), []byte(value)); err != nil {
			log.Fatal(err)
		}
	}
	return n
}

// A full backup, and an incremental one with what has changed since. A service would write to files
// instead of buffers.
func ExampleNode_Backup() {
	ctx := context.Background()
	n := openWith(ctx, "ann=7", "bob=3")
	defer n.Close()

	var full, next bytes.Buffer
	version, err := n.Backup(ctx, &full, kv.Version{}) // everything
	if err != nil {
		log.Fatal(err)
	}
	_ = n.Delete(ctx, []byte("bob"))
	if _, err = n.Backup(ctx, &next, version); err != nil { // ErrVersionGone: make a full one
		log.Fatal(err)
	}

	for _, file := range []*bytes.Buffer{&full, &next} {
		s, err := checkpoint.Verify(file, checkpoint.Limits{})
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("since %d, at %d: %d records, complete: %v\n",
			s.Since, s.LSN, s.Totals.Entries, s.Complete)
	}
	// Output:
	// since 0, at 2: 2 records, complete: true
	// since 2, at 3: 1 records, complete: true
}

// A restore replaces everything that a node holds, in one step. A damaged file changes nothing.
func ExampleRestore() {
	ctx := context.Background()
	n := openWith(ctx, "ann=7", "bob=3")
	defer n.Close()
	var full, next bytes.Buffer
	version, err := n.Backup(ctx, &full, kv.Version{})
	if err != nil {
		log.Fatal(err)
	}
	_ = n.Delete(ctx, []byte("bob"))
	if _, err = n.Backup(ctx, &next, version); err != nil {
		log.Fatal(err)
	}

	other := openWith(ctx)
	defer other.Close()
	_, err = kv.Restore(ctx, other, bytes.NewReader(full.Bytes()[:full.Len()/2]))
	fmt.Println("cut off:", err != nil)

	result, err := kv.Restore(ctx, other, &full, kv.Incremental(&next))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%d entries, as of LSN %d\n", result.Entries, result.Version.LSN())
	ann, err := other.Get(ctx, []byte("ann"))
	fmt.Printf("ann: %s %v\n", ann, err)
	_, err = other.Get(ctx, []byte("bob"))
	fmt.Println("bob:", err)
	// Output:
	// cut off: true
	// 1 entries, as of LSN 3
	// ann: 7 <nil>
	// bob: key not found
}
