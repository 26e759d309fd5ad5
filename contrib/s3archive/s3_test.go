//go:build s3

package s3archive

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvarchive"
	"github.com/hessonite/kv/kvarchive/archivetest"
)

// All tests share one server, because it takes seconds to start.
func TestOnSeaweedFS(t *testing.T) {
	s := startServer(t)
	t.Run("Conformance", func(t *testing.T) {
		archivetest.Run(t, func(t *testing.T) kvarchive.Store { return s.open(t, nil) })
	})
	t.Run("RestoreMoments", s.restoreMoments)
	t.Run("EncryptedRestore", s.encryptedRestore)
	t.Run("Rewind", s.rewind)
	t.Run("VersionedBucket", s.versionedBucket)
	t.Run("PagedList", s.pagedList)
	t.Run("LargeObject", s.largeObject)
	t.Run("Retries", s.retries)
	t.Run("BrokenDownload", s.brokenDownload)
	t.Run("FailedUploads", s.failedUploads)
	t.Run("AbandonedUpload", s.abandonedUpload)
	t.Run("MissingBucket", s.missingBucket)
}

func within(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func noise(size int64) io.Reader { return io.LimitReader(rand.NewChaCha8([32]byte{}), size) }

func wantNoise(t *testing.T, st *store, name string, size int64) {
	t.Helper()
	r, err := st.Get(within(t), name)
	must(t, err)
	defer r.Close()
	got, want := sha256.New(), sha256.New()
	_, _ = io.Copy(want, noise(size))
	if n, err := io.Copy(got, r); err != nil || !bytes.Equal(got.Sum(nil), want.Sum(nil)) {
		t.Errorf("%s has %d bytes, and not the %d that were put: %v", name, n, size, err)
	}
}

func (s *server) pagedList(t *testing.T) {
	const writers, each = 7, 150 // a page has 1,000 objects
	st, ctx := s.open(t, nil), within(t)
	var wg sync.WaitGroup
	for w := range writers {
		wg.Go(func() {
			for i := range each {
				if err := st.Put(ctx, fmt.Sprint(w, "/", i), noise(0)); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
	names := map[string]bool{}
	for o, err := range st.List(ctx, "") {
		must(t, err)
		names[o.Name] = true
	}
	if len(names) != writers*each {
		t.Errorf("%d objects, want %d", len(names), writers*each)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var last error
	for _, last = range st.List(ctx, "") {
		cancel()
	}
	if !errors.Is(last, context.Canceled) {
		t.Errorf("a list that was cancelled after its first page ends with %v", last)
	}
}

// heapProbe notes the largest live heap while it is read.
type heapProbe struct {
	io.Reader
	unseen int
	peak   uint64
}

func (p *heapProbe) Read(b []byte) (int, error) {
	n, err := p.Reader.Read(b)
	if p.unseen += n; p.unseen >= minPartSize {
		p.unseen, p.peak = 0, max(p.peak, liveHeap())
	}
	return n, err
}

func liveHeap() uint64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

func (s *server) largeObject(t *testing.T) {
	for _, size := range []int64{minPartSize - 1, minPartSize, 12 * minPartSize} {
		st, r, before := s.open(t, nil), &heapProbe{Reader: noise(size)}, liveHeap()
		must(t, st.Put(within(t), "large", r))
		wantNoise(t, st, "large", size)
		used := max(r.peak, before) - before
		if t.Logf("%d bytes took %d bytes of memory", size, used); used > 2*minPartSize {
			t.Error("that is more than two parts")
		}
	}
}

// Each request is refused once, and then loses its connection once.
func (s *server) retries(t *testing.T) {
	tries := 0
	st := s.open(t, func(r *http.Request, next http.RoundTripper) (*http.Response, error) {
		if tries++; tries%3 == 0 {
			return next.RoundTrip(r)
		}
		if r.Body != nil {
			_, _ = io.CopyN(io.Discard, r.Body, 1000)
		}
		if tries%3 == 2 {
			return nil, io.ErrUnexpectedEOF
		}
		return &http.Response{StatusCode: http.StatusServiceUnavailable, Request: r,
			Body: io.NopCloser(strings.NewReader("<Error><Code>SlowDown</Code></Error>"))}, nil
	})
	for _, size := range []int64{2000, minPartSize + 2000} {
		must(t, st.Put(within(t), "a", noise(size)))
		wantNoise(t, st, "a", size)
	}
	must(t, st.Delete(within(t), "a"))
	for o, err := range st.List(within(t), "") {
		t.Errorf("the list has %v, %v", o, err)
	}
}

func (s *server) brokenDownload(t *testing.T) {
	st := s.open(t, func(r *http.Request, next http.RoundTripper) (*http.Response, error) {
		answer, err := next.RoundTrip(r)
		if err == nil && r.Method == http.MethodGet && answer.ContentLength > 1000 {
			answer.Body = struct {
				io.Reader
				io.Closer
			}{io.MultiReader(io.LimitReader(answer.Body, 1000),
				iotest.ErrReader(io.ErrUnexpectedEOF)), answer.Body}
		}
		return answer, err
	})
	must(t, st.Put(within(t), "a", noise(3500)))
	wantNoise(t, st, "a", 3500)

	r, err := st.Get(within(t), "a")
	must(t, err)
	defer r.Close()
	must(t, st.Put(within(t), "a", bytes.NewReader(make([]byte, 3500))))
	if _, err := io.ReadAll(r); err == nil {
		t.Error("a download has joined the parts of two objects")
	}
}

func wantUploads(t *testing.T, st *store, want int) {
	t.Helper()
	page, err := st.core.ListMultipartUploads(within(t), bucket, st.Prefix, "", "", "", 10)
	if must(t, err); len(page.Uploads) != want {
		t.Errorf("the unfinished uploads are %+v, want %d", page.Uploads, want)
	}
}

// calls is a reader without content that calls a function.
type calls func()

func (f calls) Read([]byte) (int, error) { f(); return 0, io.EOF }

func (s *server) failedUploads(t *testing.T) {
	st := s.open(t, nil)
	st.maxParts = 2
	ctx, cancel := context.WithCancel(within(t))
	defer cancel()
	for _, try := range []struct {
		rest io.Reader
		want error
	}{
		{iotest.ErrReader(io.ErrUnexpectedEOF), io.ErrUnexpectedEOF},
		{noise(minPartSize), kv.ErrTooLarge},
		{calls(cancel), context.Canceled},
	} {
		r := io.MultiReader(noise(minPartSize+1), calls(func() { wantUploads(t, st, 1) }), try.rest)
		if err := st.Put(ctx, "a", r); !errors.Is(err, try.want) {
			t.Errorf("got %v, want %v", err, try.want)
		}
		wantUploads(t, st, 0)
		if _, err := st.Get(within(t), "a"); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("after %v: %v", try.want, err)
		}
	}
}

func (s *server) abandonedUpload(t *testing.T) {
	st, other, ctx := s.open(t, nil), s.open(t, nil), within(t)
	for _, prefix := range []string{st.Prefix, other.Prefix} {
		id, err := st.core.NewMultipartUpload(ctx, bucket, prefix+"dead", minio.PutObjectOptions{})
		must(t, err)
		_, err = st.core.PutObjectPart(ctx, bucket, prefix+"dead", id, 1, noise(1), 1,
			minio.PutObjectPartOptions{})
		must(t, err)
	}
	must(t, st.Put(ctx, "a", noise(minPartSize)))
	wantUploads(t, st, 1) // it may be that of another host
	st.abandonedAfter = 0
	must(t, st.Put(ctx, "a", noise(minPartSize)))
	wantUploads(t, st, 0)
	wantUploads(t, other, 1)
}

func (s *server) missingBucket(t *testing.T) {
	st := s.open(t, nil)
	st.Bucket = "no-such-bucket"
	if _, err := st.Get(within(t), "a"); err == nil || errors.Is(err, fs.ErrNotExist) {
		t.Errorf("Get: %v", err)
	}
	var last error
	for _, last = range st.List(within(t), "") {
	}
	if last == nil {
		t.Error("List takes a missing bucket for an empty one")
	}
}
