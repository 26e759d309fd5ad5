package archivetest

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"time"

	"github.com/hessonite/kv/kvarchive"
)

// largeSize is more than one part of an upload to S3, with the usual settings.
const largeSize = 17<<20 + 1

// Run checks a store in subtests. open returns an empty store for each of them.
//
// The objects have up to 17 MiB, and the lists up to 30 names. So if the store lists in pages, set
// it up with small ones. Run cannot check that an object survives a loss of power.
func Run(t *testing.T, open func(t *testing.T) kvarchive.Store) {
	for _, test := range []struct {
		name string
		run  func(checker)
	}{
		{"PutAndGet", checker.putAndGet},
		{"Missing", checker.missing},
		{"List", checker.lists},
		{"Large", checker.large},
		{"FailedPut", checker.failedPut},
		{"UnfinishedPut", checker.unfinishedPut},
		{"EndedContext", checker.endedContext},
		{"Concurrent", checker.concurrent},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := open(t)
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			test.run(checker{t, ctx, s})
		})
	}
}

type checker struct {
	*testing.T
	ctx context.Context
	s   kvarchive.Store
}

func (c checker) must(what string, err error) {
	c.Helper()
	if err != nil {
		c.Fatalf("%s: %v", what, err)
	}
}

// put hides all methods of the reader but Read, as the archive does.
func (c checker) put(name, content string) {
	c.Helper()
	c.must("Put "+name, c.s.Put(c.ctx, name, io.MultiReader(strings.NewReader(content))))
}

func digest(r io.Reader) ([]byte, error) {
	h := sha256.New()
	_, err := io.Copy(h, r)
	return h.Sum(nil), err
}

func (c checker) wantContent(name string, content io.Reader) {
	c.Helper()
	r, err := c.s.Get(c.ctx, name)
	c.must("Get "+name, err)
	got, err := digest(r)
	c.must("read "+name, errors.Join(err, r.Close()))
	if want, _ := digest(content); !bytes.Equal(got, want) {
		c.Errorf("%s does not hold what was put", name)
	}
}

func (c checker) wantMissing(name string) {
	c.Helper()
	r, err := c.s.Get(c.ctx, name)
	if err == nil {
		r.Close()
	}
	if !errors.Is(err, fs.ErrNotExist) {
		c.Errorf("Get %s: %v, want fs.ErrNotExist", name, err)
	}
}

func (c checker) wantList(prefix string, want map[string]int64) {
	c.Helper()
	got := map[string]int64{}
	for o, err := range c.s.List(c.ctx, prefix) {
		c.must("List", err)
		if _, twice := got[o.Name]; twice {
			c.Errorf("List %q yields %s twice", prefix, o.Name)
		}
		got[o.Name] = o.Size
	}
	if !maps.Equal(got, want) {
		c.Errorf("List %q yields %v, want %v", prefix, got, want)
	}
}

func (c checker) putAndGet() {
	for _, name := range []string{"a", "b/c-d/0_1.json", "long/" + strings.Repeat("n", 200)} {
		for _, content := range []string{"the first", "next", ""} {
			c.put(name, content)
			c.wantContent(name, strings.NewReader(content))
			c.wantList(name, map[string]int64{name: int64(len(content))})
		}
	}
}

func (c checker) missing() {
	c.wantList("", nil)
	c.wantMissing("a/b")
	c.must("Delete of nothing", c.s.Delete(c.ctx, "a/b"))
	c.put("a/b", "1")
	c.put("a/bc", "2")
	for range 2 {
		c.must("Delete", c.s.Delete(c.ctx, "a/b"))
		c.wantMissing("a/b")
		c.wantList("", map[string]int64{"a/bc": 1})
	}
}

func (c checker) lists() {
	names := []string{"a-b", "a/b", "a/bc/d", "ab/c", "b"}
	for i := range 25 {
		names = append(names, fmt.Sprintf("many/%d", i))
	}
	for _, name := range names {
		c.put(name, name)
	}
	for _, prefix := range []string{"", "a", "a/", "a/b", "a/bc/", "many/", "many/1", "no", "no/"} {
		want := map[string]int64{}
		for _, name := range names {
			if strings.HasPrefix(name, prefix) {
				want[name] = int64(len(name))
			}
		}
		c.wantList(prefix, want)
	}
	for range c.s.List(c.ctx, "") {
		break // the loop panics if List goes on
	}
}

func noise(size int64) io.Reader { return io.LimitReader(rand.NewChaCha8([32]byte{}), size) }

func (c checker) large() {
	c.must("Put", c.s.Put(c.ctx, "large", noise(largeSize)))
	c.wantContent("large", noise(largeSize))
	c.wantList("", map[string]int64{"large": largeSize})
}

// Code that fills its buffers with io.ReadFull easily takes io.ErrUnexpectedEOF for the end.
func (c checker) failedPut() {
	c.put("old", "kept")
	for _, try := range []struct {
		name string
		size int64
		err  error
	}{
		{"new", 0, io.ErrClosedPipe}, {"new", 100, io.ErrUnexpectedEOF},
		{"old", 100, io.ErrClosedPipe}, {"new", largeSize, io.ErrUnexpectedEOF},
	} {
		r := io.MultiReader(noise(try.size), iotest.ErrReader(try.err))
		if c.s.Put(c.ctx, try.name, r) == nil {
			c.Errorf("Put returns nil after %d bytes and %q", try.size, try.err)
		}
		c.wantMissing("new")
		c.wantContent("old", strings.NewReader("kept"))
		c.wantList("", map[string]int64{"old": 4})
	}
}

// pause is a reader without content, which waits.
type pause struct {
	reached func()
	resume  <-chan struct{}
}

func (p pause) Read([]byte) (int, error) {
	p.reached()
	<-p.resume
	return 0, io.EOF
}

// A Put shows nothing while it runs, nor after its context has ended on the way.
func (c checker) unfinishedPut() {
	var putter sync.WaitGroup
	defer putter.Wait()
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	halfway, reached := context.WithCancel(ctx)
	var err error
	putter.Go(func() {
		defer reached()
		r := io.MultiReader(noise(1<<20), pause{reached, ctx.Done()}, noise(1<<20))
		err = c.s.Put(ctx, "a/b", r)
	})
	<-halfway.Done()
	c.wantMissing("a/b")
	c.wantList("", nil)
	cancel()
	putter.Wait()
	if err == nil {
		c.Error("Put returns nil, though its context has ended halfway")
	}
	c.wantList("", nil)
}

func (c checker) endedContext() {
	c.put("a", "1")
	ctx, cancel := context.WithCancel(c.ctx)
	cancel()
	if c.s.Put(ctx, "b", strings.NewReader("2")) == nil {
		c.Error("Put ignores its context")
	}
	if r, err := c.s.Get(ctx, "a"); err == nil {
		r.Close()
		c.Error("Get ignores its context")
	} else if errors.Is(err, fs.ErrNotExist) {
		c.Errorf("Get reports an ended context as a missing object: %v", err)
	}
	if c.s.Delete(ctx, "a") == nil {
		c.Error("Delete ignores its context")
	}
	var last error
	for _, last = range c.s.List(ctx, "") {
	}
	if last == nil {
		c.Error("List ends without an error, though its context has ended")
	}
}

// Two holders of the archive's lock may put the same manifest at once.
func (c checker) concurrent() {
	want := map[string]int64{"a/same": 1 << 16}
	var all sync.WaitGroup
	for i := range 8 {
		own := fmt.Sprintf("a/b/%d", i)
		want[own] = 1 << 16
		all.Go(func() {
			for _, name := range []string{own, "a/same"} {
				if err := c.s.Put(c.ctx, name, noise(1<<16)); err != nil {
					c.Errorf("Put %s: %v", name, err)
				}
			}
		})
	}
	all.Wait()
	c.wantList("", want)
	c.wantContent("a/same", noise(1<<16))
}
