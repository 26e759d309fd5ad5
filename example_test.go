package kv_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"net"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtest"
)

// A host of a service. Here it is the only peer. On three machines, each runs the same lines with
// its own ID, and with all three in Peers.
func Example() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "bank")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	h, err := kvhost.Open(ctx, kvhost.Recommended(kvhost.Options{
		Cluster: "bank", ID: "a", Dir: dir, Peers: []string{"a=" + freeAddress()},
	}))
	if err != nil {
		log.Fatal(err)
	}
	defer h.Close()

	if err := h.Node().Transact(ctx, func(tx *kv.Tx) error { // all or nothing
		tx.Add([]byte("balance/ann"), -7)
		tx.Add([]byte("balance/bob"), 7)
		return nil
	}); err != nil {
		log.Fatal(err)
	}
	bob, err := h.Node().Get(ctx, []byte("balance/bob"))
	fmt.Printf("%s %v\n", bob, err)
	// Output: 7 <nil>
}

// freeAddress stands for the fixed address that a real host has.
func freeAddress() string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	defer l.Close()
	return l.Addr().String()
}

// A store without a cluster, in memory.
func Example_inMemory() {
	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer n.Close()

	if err := n.Set(ctx, []byte("greeting"), []byte("hello")); err != nil {
		log.Fatal(err)
	}
	value, err := n.Get(ctx, []byte("greeting"))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s\n", value)
	// Output: hello
}

// open opens a standalone node in memory.
func open(ctx context.Context) *kv.Node {
	n, err := kv.Open(ctx, kv.Options{})
	if err != nil {
		log.Fatal(err)
	}
	return n
}

// A node opened without options is standalone and in memory. A key that holds nothing is
// ErrNotFound.
func ExampleOpen() {
	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer n.Close()

	if err := n.Set(ctx, []byte("greeting"), []byte("hello")); err != nil {
		log.Fatal(err)
	}
	value, err := n.Get(ctx, []byte("greeting"))
	fmt.Printf("%s %v\n", value, err)
	_, err = n.Get(ctx, []byte("nothing"))
	fmt.Println(errors.Is(err, kv.ErrNotFound))
	// Output:
	// hello <nil>
	// true
}

// A node on disk finds its data again when it is reopened.
func ExampleOpen_onDisk() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "hessonite")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	for range 2 {
		n, err := kv.Open(ctx, kv.Options{Dir: dir, Sync: kv.SyncAlways})
		if err != nil {
			log.Fatal(err)
		}
		visits, err := n.Get(ctx, []byte("visits"))
		if err != nil && !errors.Is(err, kv.ErrNotFound) {
			log.Fatal(err)
		}
		fmt.Printf("before: %q\n", visits)
		if err := n.Set(ctx, []byte("visits"), append(visits, '|')); err != nil {
			log.Fatal(err)
		}
		if err := n.Close(); err != nil {
			log.Fatal(err)
		}
	}
	// Output:
	// before: ""
	// before: "|"
}

// With a memory limit, writes that do not fit are refused. Deletions are not.
func ExampleOpen_maxMemory() {
	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{MaxMemory: 64 << 20})
	if err != nil {
		log.Fatal(err)
	}
	defer n.Close()

	megabyte := make([]byte, 1<<20)
	for i := 0; err == nil && i < 100; i++ {
		err = n.Set(ctx, fmt.Appendf(nil, "k%d", i), megabyte)
	}
	fmt.Println(errors.Is(err, kv.ErrFull)) // nothing was applied
	fmt.Println(n.Delete(ctx, []byte("k0")))
	// Output:
	// true
	// <nil>
}

// Validate reports all faults at once. Open calls it too.
func ExampleOptions_Validate() {
	fmt.Println(kv.Options{Sync: kv.SyncAlways, MinInSync: -1}.Validate())
	// Output:
	// invalid argument: Options.Sync is set, but not Options.Dir; nothing is kept in memory
	// invalid argument: Options.MinInSync is negative
}

// Without a logger a node logs nothing.
func ExampleSlogLogger() {
	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{Logger: kv.SlogLogger(slog.Default())})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(n.Close())
	// Output: <nil>
}

// A batch happens whole or not at all. In a cluster its keys must belong to one group: give them
// the same {tag}. Transact takes any keys.
func ExampleNode_Write() {
	ctx := context.Background()
	n := open(ctx)
	defer n.Close()
	_ = n.Set(ctx, []byte("{ann}balance"), []byte("10"))

	it, err := n.Lookup(ctx, []byte("{ann}balance"))
	if err != nil {
		log.Fatal(err)
	}
	var b kv.Batch
	b.Require([]byte("{ann}balance"), it.Version) // fails if the balance has changed since
	b.Set([]byte("{ann}balance"), []byte("7"))
	b.Set([]byte("{ann}receipt:1"), []byte("3"), kv.TTL(24*time.Hour))
	_, err = n.Write(ctx, &b)
	fmt.Println(err)

	_, err = n.Write(ctx, &b) // the balance has a newer version now: nothing is written
	fmt.Println(errors.Is(err, kv.ErrConflict))
	// Output:
	// <nil>
	// true
}

// Expire and Persist change when a key expires, and leave its value alone.
func ExampleBatch_Expire() {
	ctx := context.Background()
	n := open(ctx)
	defer n.Close()
	_ = n.Set(ctx, []byte("{s}ann"), []byte("1"))
	_ = n.Set(ctx, []byte("{s}bob"), []byte("2"), kv.TTL(time.Minute))

	var b kv.Batch
	b.Expire([]byte("{s}ann"), time.Hour)
	b.Persist([]byte("{s}bob"))
	_, err := n.Write(ctx, &b)
	fmt.Println(err)
	ann, _ := n.Lookup(ctx, []byte("{s}ann"))
	bob, _ := n.Lookup(ctx, []byte("{s}bob"))
	fmt.Println(ann.ExpiresAt.IsZero(), bob.ExpiresAt.IsZero())
	// Output:
	// <nil>
	// false true
}

// Set removes an expiry unless KeepTTL is given.
func ExampleTTL() {
	ctx := context.Background()
	n := open(ctx)
	defer n.Close()
	session := []byte("session")

	_ = n.Set(ctx, session, []byte("ann"), kv.TTL(time.Hour))
	_ = n.Set(ctx, session, []byte("bob"), kv.KeepTTL())
	it, _ := n.Lookup(ctx, session)
	fmt.Printf("%s expires: %v\n", it.Value, !it.ExpiresAt.IsZero())

	_ = n.Set(ctx, session, []byte("cid"))
	it, _ = n.Lookup(ctx, session)
	fmt.Printf("%s expires: %v\n", it.Value, !it.ExpiresAt.IsZero())
	// Output:
	// bob expires: true
	// cid expires: false
}

// Conditions protect a write from concurrent ones, and make it safe to repeat.
func ExampleIfVersion() {
	ctx := context.Background()
	n := open(ctx)
	defer n.Close()
	key := []byte("leader")

	fmt.Println(n.Set(ctx, key, []byte("ann"), kv.IfAbsent()))
	err := n.Set(ctx, key, []byte("bob"), kv.IfAbsent())
	var conflict *kv.ConflictError
	fmt.Println(errors.As(err, &conflict))

	// The error holds the key's current version, which allows exactly one more write.
	fmt.Println(n.Set(ctx, key, []byte("bob"), kv.IfVersion(conflict.Current)))
	err = n.Set(ctx, key, []byte("bob"), kv.IfVersion(conflict.Current))
	fmt.Println(errors.Is(err, kv.ErrConflict))
	fmt.Println(n.CompareAndSet(ctx, key, []byte("bob"), []byte("cid")))
	// Output:
	// <nil>
	// true
	// <nil>
	// true
	// <nil>
}

// setOnce sets a key that is at a known version, and repeats the write until its outcome is known
// or ctx ends. If the error matches ErrUnconfirmed, the write may have happened: that the last
// attempt failed says nothing about the first.
func setOnce(ctx context.Context, n *kv.Node, key, value []byte, at kv.Version) error {
	err := n.Set(ctx, key, value, kv.IfVersion(at))
	if !errors.Is(err, kv.ErrUnconfirmed) {
		return err
	}
	for err != nil && ctx.Err() == nil &&
		!errors.Is(err, kv.ErrConflict) && !errors.Is(err, kv.ErrClosed) {
		<-time.After(50 * time.Millisecond)
		err = n.Set(ctx, key, value, kv.IfVersion(at))
	}
	if err != nil {
		err = errors.Join(kv.ErrUnconfirmed, err)
	}
	return err
}

// A write of unknown outcome can be repeated if it names the version that it replaces: it is
// applied at most once.
func ExampleNode_Set_repeated() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	n := open(ctx)
	defer n.Close()
	key := []byte("balance")
	_ = n.Set(ctx, key, []byte("10"))

	it, err := n.Lookup(ctx, key)
	if err != nil {
		log.Fatal(err)
	}
	switch err := setOnce(ctx, n, key, []byte("7"), it.Version); {
	case err == nil:
		fmt.Println("done")
	case !errors.Is(err, kv.ErrUnconfirmed):
		fmt.Println("not done:", err) // ErrConflict: another client was faster
	default:
		fmt.Println("unknown:", err) // read the key to find out
	}
	// Output: done
}

// The documented loop repeats a write of unknown outcome at a node that forwards it, while the
// primary dies. What the loop returns in the end is true. WriteVersion sets its variable to the
// write's own version or to zero, though the variable held another version before.
func TestRepeatedWriteThroughAFailover(t *testing.T) {
	unknown := 0
	for ms := range 12 {
		bubble(t, func(t *testing.T) {
			c := newCluster(t, 3, kvtest.WithCoordinator(cluster.WithAutoFailover(true)))
			primary(t, c, 0)
			for i := 1; i < 3; i++ {
				follow(t, c, i, 0)
				inSync(t, c, i)
			}
			n, k, ctx := c.Node(1), []byte("k"), within(t, time.Minute)
			var before, version kv.Version
			must(t, n.Set(ctx, k, []byte("6"), kv.WriteVersion(&before)))
			for _, l := range [][2]cluster.NodeID{{"n1", "n2"}, {"n1", "n3"}, {"n2", "n3"}} {
				c.Network.Delay(l[0], l[1], 2*time.Millisecond)
			}
			first, loop := make(chan error, 1), make(chan error, 1)
			go func() { loop <- setOnce(ctx, n, k, []byte("7"), before) }()
			go func() {
				version = before
				// The node does not repeat a write with AckLocal by itself.
				first <- n.Set(ctx, []byte("other"), []byte("7"), kv.WriteVersion(&version), kv.AckLocal())
			}()
			time.Sleep(time.Duration(ms) * time.Millisecond)
			c.Kill(0)
			err := <-loop
			time.Sleep(3 * time.Second)
			v, rerr := n.Get(ctx, k, kv.Linearizable())
			must(t, rerr)
			if done := string(v) == "7"; done != (err == nil) && !errors.Is(err, kv.ErrUnconfirmed) {
				t.Errorf("killed after %d ms: the key holds %s, the loop said %v", ms, v, err)
			}
			if err := <-first; errors.Is(err, kv.ErrUnconfirmed) {
				unknown++
				if version == before {
					t.Errorf("killed after %d ms: %v, and the version is that of an earlier write", ms, err)
				}
			}
		})
	}
	if unknown == 0 {
		t.Error("no write had an unknown outcome")
	}
}

// A counter whose window ends a minute after its first count.
func ExampleNode_Add() {
	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer n.Close()
	for range 2 {
		visits, err := n.Add(ctx, []byte("visits:ann"), 1, kv.TTL(time.Minute))
		fmt.Println(visits, err)
	}
	// Output:
	// 1 <nil>
	// 2 <nil>
}

// The last ticket is sold once.
func ExampleNode_Update() {
	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer n.Close()
	_ = n.Set(ctx, []byte("tickets"), []byte("1"))
	errSoldOut := errors.New("sold out")
	for _, buyer := range []string{"ann", "bob"} {
		_, err := n.Update(ctx, []byte("tickets"), func(old kv.Item, b *kv.Batch) error {
			if left, _ := strconv.Atoi(string(old.Value)); left == 0 {
				return errSoldOut
			}
			b.Add(old.Key, -1)
			return nil
		})
		fmt.Println(buyer, err)
	}
	// Output:
	// ann <nil>
	// bob sold out
}

// A write that is sent twice under one ID happens once.
func ExampleOnce() {
	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer n.Close()
	id := n.NewRequestID() // before the first try
	balance, err := n.Add(ctx, []byte("balance"), 10, kv.Once(id))
	fmt.Println(balance, err)
	fmt.Println(n.Add(ctx, []byte("balance"), 10, kv.Once(id)))
	// Output:
	// 10 <nil>
	// 10 <nil>
}

// A session lasts for as long as it is used.
func ExampleNode_Touch() {
	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer n.Close()
	session := []byte("session:1")
	_ = n.Set(ctx, session, []byte("ann"), kv.TTL(time.Minute))
	it, err := n.Touch(ctx, session, time.Hour)
	fmt.Printf("%s %v %v\n", it.Value, time.Until(it.ExpiresAt) > time.Minute, err)
	// Output: ann true <nil>
}

// Cached pages make room for each other. The entry without the mark stays.
func ExampleEvictable() {
	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{MaxMemory: 4 << 20})
	if err != nil {
		log.Fatal(err)
	}
	defer n.Close()
	if err := n.Set(ctx, []byte("motto"), []byte("still here")); err != nil {
		log.Fatal(err)
	}
	page := make([]byte, 64<<10)
	for i := range 100 {
		key := fmt.Appendf(nil, "page:%d", i)
		err = n.Set(ctx, key, page, kv.Evictable())
		if err != nil {
			log.Fatal(err)
		}
	}
	motto, err := n.Get(ctx, []byte("motto"))
	fmt.Println(string(motto), err, n.Status().Evicted > 0)
	// Output: still here <nil> true
}
