package kv_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtest"
)

type callsKey struct{}

// noteCall is a hook that adds each call to the list in its context.
func noteCall(ctx context.Context, c kv.Call) {
	if calls, ok := ctx.Value(callsKey{}).(*[]kv.Call); ok {
		*calls = append(*calls, c)
	}
}

func callsOf(t *testing.T, f func(context.Context) error) (calls []kv.Call) {
	t.Helper()
	if err := f(context.WithValue(t.Context(), callsKey{}, &calls)); err != nil {
		t.Fatal(err)
	}
	return calls
}

func tracedHosts(t *testing.T) *kvtest.Hosts {
	return kvtest.NewHosts(t, 3, kvtest.WithHostOptions(func(_ int, o *kvhost.Options) {
		o.Node.Trace, o.KeepSlowReplicas = noteCall, true
	}))
}

// wantCause fails unless one cause on one host explains most of a slow call.
func wantCause(t *testing.T, cause kv.WaitCause, host int, f func(context.Context) error) {
	t.Helper()
	c := callsOf(t, f)[0]
	if len(c.Waits) == 0 || c.Took < 50*time.Millisecond || c.Waits[0].Took < c.Took*6/10 ||
		c.Waits[0].For != cause || c.Waits[0].Node != kvtest.ID(host) {
		t.Errorf("%s took %v, with the waits %v; want %s on %s", c.Op, c.Took, c.Waits, cause,
			kvtest.ID(host))
	}
}

func TestTraceSeesEachCallOnce(t *testing.T) {
	n, err := kv.Open(t.Context(), kv.Options{Trace: noteCall})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	k, one := []byte("k"), []byte("1")
	read := func(tx *kv.ReadTx) error { _, err := tx.Get(k); return err }
	var got []string
	for _, c := range callsOf(t, func(ctx context.Context) error {
		var b kv.Batch
		b.Set(k, one)
		_, _ = n.Get(ctx, k)
		_ = n.Set(ctx, k, one)
		_ = n.CompareAndSet(ctx, k, nil, one)
		_, _ = n.AppendGet(ctx, nil, k)
		_, _ = n.Lookup(ctx, k)
		_, _ = n.GetMany(ctx, [][]byte{k, one})
		_ = n.Expire(ctx, k, time.Hour)
		_, _ = n.Touch(ctx, k, time.Hour)
		_ = n.Persist(ctx, k)
		_, _ = n.Add(ctx, k, 1)
		_, _ = n.Write(ctx, &b)
		_, _ = n.Update(ctx, k, func(kv.Item, *kv.Batch) error { return nil })
		_ = n.Transact(ctx, func(tx *kv.Tx) error { tx.Set(k, one); return errors.New("own") })
		_ = n.ReadTransact(ctx, read)
		_ = n.Snapshot(ctx, k, read)
		for range n.Scan(ctx, k) {
			break
		}
		_, _ = n.Count(ctx, k)
		_, _ = n.DeletePrefix(ctx, k)
		_, _ = n.Position(ctx)
		return n.Delete(ctx, k)
	}) {
		if (c.Err == nil) != (c.Failure == "") || c.Began.IsZero() {
			t.Errorf("%+v", c)
		}
		got = append(got, fmt.Sprintf("%s(%s)%d%s", c.Op, c.Key, c.Runs, c.Failure))
	}
	const want = "Get(k)0not_found Set(k)0 CompareAndSet(k)0conflict AppendGet(k)0 Lookup(k)0 " +
		"GetMany(k)0 Expire(k)0 Touch(k)0 Persist(k)0 Add(k)0 Write(k)0 Update(k)1 Transact(k)1 " +
		"ReadTransact(k)1 Snapshot(k)1 Scan(k)0 Count(k)0 DeletePrefix(k)0 Position()0 Delete(k)0"
	if strings.Join(got, " ") != want {
		t.Error(got)
	}
}

func TestTraceNamesTheSlowHostAndTheCause(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		c, k := tracedHosts(t), []byte("k")
		p := c.Primary(k)
		slow, other := (p+1)%3, (p+2)%3
		setOn := func(i int) func(context.Context) error {
			return func(ctx context.Context) error { return c.Node(i).Set(ctx, k, nil) }
		}
		for _, caller := range []int{p, other} {
			c.SlowDisk(slow, 200*time.Millisecond)
			wantCause(t, kv.WaitReplica, slow, setOn(caller))
			c.Heal()
			c.SlowDisk(p, 200*time.Millisecond)
			wantCause(t, kv.WaitDisk, p, setOn(caller))
			c.Heal()
		}
		c.SlowLink(p, slow, 100*time.Millisecond)
		time.Sleep(2 * time.Second) // so that the link is measured
		wantCause(t, kv.WaitNetwork, slow, setOn(other))
		c.Heal()
		c.Kill(p)
		wantCause(t, kv.WaitPrimary, other, setOn(other))
	})
}

func TestTraceShowsAHeldLock(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		c, k := tracedHosts(t), []byte("k")
		p := c.Primary(k)
		for _, caller := range []int{p, (p + 1) % 3} {
			locked, runs := make(chan struct{}), 0
			var holder sync.WaitGroup
			holder.Go(func() {
				_ = c.Node(p).Transact(t.Context(), func(tx *kv.Tx) error {
					_, _ = tx.Get(k)
					if tx.Set(k, nil); runs < 2 { // from the third run on, it takes locks
						runs++
						return c.Node(p).Set(t.Context(), k, nil)
					}
					time.Sleep(time.Millisecond) // so that it is the older one
					close(locked)
					time.Sleep(300 * time.Millisecond)
					return nil
				})
			})
			<-locked
			wantCause(t, kv.WaitLock, p, func(ctx context.Context) error {
				return c.Node(caller).Transact(ctx, func(tx *kv.Tx) error {
					tx.Set(k, nil)
					return nil
				})
			})
			holder.Wait()
		}
	})
}

func TestSlowLog(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		var out bytes.Buffer
		l := slog.New(slog.NewTextHandler(&out, nil))
		c := kv.Call{Op: "Set", Key: []byte("secret\x1b"), Took: time.Second, Failure: "conflict",
			Err:   errors.New("secret"),
			Waits: []kv.Wait{{For: kv.WaitDisk, Node: "n1", Took: time.Second}}}
		log := kv.SlowLog(l, kv.SlowLogOptions{})
		log(t.Context(), kv.Call{Op: "Quick", Took: 99 * time.Millisecond})
		for range 25 {
			log(t.Context(), c)
		}
		time.Sleep(time.Second)
		log(t.Context(), c)
		text := out.String()
		if strings.Count(text, `op=Set took=1s waits="disk n1 1s" failure=conflict`) != 11 ||
			!strings.HasSuffix(text, "left_out=15\n") || strings.Contains(text, "secret") ||
			strings.Contains(text, "Quick") {
			t.Error(text)
		}
		kv.SlowLog(l, kv.SlowLogOptions{Keys: true})(t.Context(), c)
		if !strings.HasSuffix(out.String(), `key="\"secret\\x1b\"" error=secret`+"\n") {
			t.Error(out.String()[len(text):])
		}
	})
}

// lockedBuffer takes the lines that a timer writes.
type lockedBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

func TestSlowLogShowsAFirstCallThatHangs(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		var out lockedBuffer
		log := kv.SlowLog(slog.New(slog.NewTextHandler(&out, nil)), kv.SlowLogOptions{})
		n, err := kv.Open(t.Context(), kv.Options{Trace: log})
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close()
		_, _ = n.Update(t.Context(), []byte("k"), func(kv.Item, *kv.Batch) error {
			synctest.Sleep(time.Minute)
			const want = `msg="call still running" op=Update took=5s waits=""`
			if strings.Count(out.String(), "\n") != 1 || !strings.Contains(out.String(), want) {
				t.Errorf("want only %s in:\n%s", want, &out)
			}
			return nil
		})
	})
}

func TestSlowLogDoesNotTakeACallThatHasPanickedForRunning(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		var out lockedBuffer
		log := kv.SlowLog(slog.New(slog.NewTextHandler(&out, nil)), kv.SlowLogOptions{})
		n, err := kv.Open(t.Context(), kv.Options{Trace: log})
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close()
		ctx, key := t.Context(), []byte("k")
		if err := n.Set(ctx, key, nil); err != nil {
			t.Fatal(err)
		}
		for _, call := range []func(){
			func() { _, _ = n.Update(ctx, key, func(kv.Item, *kv.Batch) error { panic(1) }) },
			func() { _ = n.Snapshot(ctx, key, func(*kv.ReadTx) error { panic(1) }) },
			func() { n.Scan(ctx, key)(func(kv.Item, error) bool { panic(1) }) },
		} {
			func() {
				defer func() { _ = recover() }()
				call()
			}()
		}
		synctest.Sleep(time.Minute)
		if out.String() != "" {
			t.Error(&out)
		}
	})
}

func TestSlowLogSaysWhatACallIsWaitingFor(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		var out lockedBuffer
		log := kv.SlowLog(slog.New(slog.NewTextHandler(&out, nil)), kv.SlowLogOptions{})
		c := kvtest.NewHosts(t, 3, kvtest.WithHostOptions(func(_ int, o *kvhost.Options) {
			o.Node.Trace = func(ctx context.Context, c kv.Call) {
				noteCall(ctx, c)
				log(ctx, c)
			}
		}))
		set := func(ctx context.Context) error { return c.Node(2).Set(ctx, []byte("k"), nil) }
		callsOf(t, set)
		c.Kill(0)
		c.Kill(1)
		synctest.Sleep(10 * time.Second)
		calls := callsOf(t, func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, 8*time.Second)
			defer cancel()
			_ = set(ctx)
			return nil
		})
		if len(calls) != 1 {
			t.Errorf("the program's own hook has seen %d calls", len(calls))
		}
		if !strings.Contains(out.String(), `"call still running" op=Set took=5s waits="primary `) {
			t.Error(&out)
		}
	})
}

func ExampleSlowLog() {
	var options kvhost.Options
	options.Node.Trace = kv.SlowLog(slog.Default(), kv.SlowLogOptions{Threshold: time.Second})
}

// BenchmarkTrace shows what a hook that does nothing adds to calls in memory.
func BenchmarkTrace(b *testing.B) {
	hooks := map[string]func(context.Context, kv.Call){"off": nil,
		"on": func(context.Context, kv.Call) {}}
	for name, hook := range hooks {
		ctx, k := b.Context(), []byte("k")
		n, err := kv.Open(ctx, kv.Options{Trace: hook})
		if err != nil {
			b.Fatal(err)
		}
		b.Run(name+"/Set", func(b *testing.B) {
			for b.Loop() {
				_ = n.Set(ctx, k, k)
			}
		})
		b.Run(name+"/Get", func(b *testing.B) {
			for b.Loop() {
				_, _ = n.Get(ctx, k)
			}
		})
		_ = n.Close()
	}
}

func TestTraceTellsWhatAllKeysShare(t *testing.T) {
	n, err := kv.Open(t.Context(), kv.Options{Trace: noteCall})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	keys := [][]byte{[]byte("{t}a/1"), []byte("{t}b"), []byte("{t}a/2")}
	for _, c := range callsOf(t, func(ctx context.Context) error {
		var b kv.Batch
		for _, key := range keys {
			b.Set(key, nil)
		}
		_, _ = n.Write(ctx, &b)
		_, _ = n.GetMany(ctx, keys)
		return n.Transact(ctx, func(tx *kv.Tx) error {
			tx.Set(keys[0], nil)
			_, err := tx.GetMany(keys[1:])
			return err
		})
	}) {
		if got := string(c.Key[:len(c.Key)-c.Unshared]); got != "{t}" {
			t.Errorf("%s: got %q, want {t}", c.Op, got)
		}
	}
}
