//go:build unix

package chaos

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

// Client runs inside a host. It writes its own keys in turn, and reads each before it writes it
// again. So every acknowledged write is checked, and the data stops growing. Its notes are files,
// which outlast SIGKILL.
type Client struct {
	ID, Keys int
	Pause    time.Duration // between two writes
	Dir      string
}

// ack is the note of an acknowledged write. The n-th in a client's file is that of its n-th write.
type ack struct {
	Began   int64 // Unix nanoseconds
	Took    time.Duration
	Leaving bool // its shard was on the way to another group or primary
	Doubted bool // it ended with ErrUnconfirmed, and was sent again
}

func (c Client) acksFile() string   { return filepath.Join(c.Dir, fmt.Sprint("acks-", c.ID)) }
func (c Client) errorsFile() string { return filepath.Join(c.Dir, "errors") }

// entry returns what the n-th write stores.
func (c Client) entry(n int) (key, value []byte) {
	key = fmt.Appendf(nil, "client-%d-%d", c.ID, n%c.Keys)
	return key, valueFor(key, n)
}

// load is the clients of one host.
type load struct {
	ended atomic.Bool
	wg    sync.WaitGroup
}

// Begin starts clients. Each goes on after the last write that it has noted.
func (s *hostService) Begin(clients []Client, _ *int) error {
	for _, c := range clients {
		s.load.wg.Go(func() {
			if err := c.run(s.host.Node(), &s.load.ended); err != nil {
				fail(err)
			}
		})
	}
	return nil
}

// End stops the clients. It leaves no write in doubt.
func (s *hostService) End(_ int, _ *int) error {
	s.load.ended.Store(true)
	s.load.wg.Wait()
	return nil
}

func (c Client) run(node *kv.Node, ended *atomic.Bool) error {
	f, err := os.OpenFile(c.acksFile(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	size := binary.Size(ack{})
	first := int(info.Size()) / size
	if err := f.Truncate(int64(first * size)); err != nil { // SIGKILL can cut a note in two
		return err
	}
	for n := first; n == first || !ended.Load(); n++ {
		c.read(node, n, n == first)
		if err := binary.Write(f, binary.LittleEndian, c.write(node, n)); err != nil {
			return err
		}
		time.Sleep(c.Pause)
	}
	return nil
}

// read checks what the n-th write will replace. After a restart that write may be there already.
func (c Client) read(node *kv.Node, n int, restarted bool) {
	key, next := c.entry(n)
	var want []byte
	if n >= c.Keys {
		_, want = c.entry(n - c.Keys)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	switch got, err := node.Get(ctx, key); {
	case err != nil && !errors.Is(err, kv.ErrNotFound):
		c.complain("Get", key, err)
	case bytes.Equal(got, want), restarted && bytes.Equal(got, next):
	default:
		c.complain("Get", key, fmt.Errorf("it holds %.12q, and %.12q was acknowledged", got, want))
	}
}

// write makes the n-th write. It repeats it after an error, so that the data is known all the same.
func (c Client) write(node *kv.Node, n int) (a ack) {
	key, value := c.entry(n)
	slot := cluster.KeySlot(key)
	before, _ := node.View().Owner(slot)
	for began := time.Now(); ; time.Sleep(callEvery) {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		err := node.Set(ctx, key, value)
		cancel()
		switch {
		case err == nil:
			a.Began, a.Took = began.UnixNano(), time.Since(began)
			after, _ := node.View().Owner(slot)
			a.Leaving = before.ID != after.ID || before.Epoch != after.Epoch ||
				after.Splitting.Slots.Has(slot) || after.Transition.Kind != cluster.NoTransition
			return a
		case errors.Is(err, kv.ErrUnconfirmed):
			a.Doubted = true
		default:
			c.complain("Set", key, err)
		}
	}
}

// complain notes a request that failed.
func (c Client) complain(call string, key []byte, cause error) {
	f, err := os.OpenFile(c.errorsFile(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err == nil {
		_, err = fmt.Fprintf(f, "%s %s %s (slot %d): %v\n",
			time.Now().Format(time.StampMilli), call, key, cluster.KeySlot(key), cause)
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		fail(errors.Join(cause, err))
	}
}

// Flood is so many writes, by so many writers, of the entries from First on.
type Flood struct{ First, Writes, Writers int }

// Flood makes single writes as fast as it can.
func (s *hostService) Flood(f Flood, _ *int) error {
	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	var sent atomic.Int64
	var wg sync.WaitGroup
	for range f.Writers {
		wg.Go(func() {
			for n := int(sent.Add(1)); n <= f.Writes && ctx.Err() == nil; n = int(sent.Add(1)) {
				key, value := filledEntry(f.First + n)
				if err := s.host.Node().Set(ctx, key, value); err != nil {
					cancel(err)
				}
			}
		})
	}
	wg.Wait()
	return context.Cause(ctx)
}
