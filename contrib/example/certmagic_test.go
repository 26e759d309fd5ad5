package main

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/caddyserver/certmagic"
	"go.uber.org/zap"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/contrib/kvcertmagic"
)

// The line of the README. Nothing calls this function: the default issuer is Let's Encrypt.
var _ = func(h host) {
	certmagic.Default.Storage = kvcertmagic.New(h.Node(), "shop")
}

type countingIssuer struct {
	localIssuer
	issued atomic.Int64
}

func (i *countingIssuer) Issue(
	ctx context.Context, request *x509.CertificateRequest,
) (*certmagic.IssuedCertificate, error) {
	i.issued.Add(1)
	select {
	case <-time.After(10 * hop):
	case <-ctx.Done():
	}
	return i.localIssuer.Issue(ctx, request)
}

func TestThreeHostsObtainOneCertificateOnce(t *testing.T) {
	inFailovers(t, 120, func(t *testing.T, c *split) {
		var issuer countingIssuer
		hosts := c.each(func(h host) http.Handler {
			magic, stop := withCertmagic(h, &issuer)
			t.Cleanup(stop)
			return showCertificate(magic)
		})
		var serials [3]string
		c.killDuring(func(i int) {
			var status int
			if status, serials[i] = newBrowser().get(hosts[i], "/"); status != http.StatusOK {
				t.Errorf("status %d: %s", status, serials[i])
			}
		})
		equal(t, "certificates issued", issuer.issued.Load(), 1)
		equal(t, "serials", serials, [3]string{serials[0], serials[0], serials[0]})

		// The library's sweep finds the three files through List, once they count as expired.
		equal(t, "files", len(c.keys(t, 1, "certmagic/shop/certificates/")), 3)
		is(t, certmagic.CleanStorage(t.Context(), kvcertmagic.New(c.Node(1), "shop"),
			certmagic.CleanStorageOptions{
				Logger: zap.NewNop(), ExpiredCerts: true,
				ExpiredCertGracePeriod: -365 * 24 * time.Hour,
			}), nil)
		equal(t, "files that are left", c.keys(t, 1, "certmagic/shop/certificates/"), nil)
	})
}

// describe returns all that a storage says of a path.
func describe(ctx context.Context, s certmagic.Storage, path string) string {
	info, statErr := s.Stat(ctx, path)
	text := fmt.Sprintln(s.Exists(ctx, path), info.Key, info.IsTerminal)
	flat, flatErr := s.List(ctx, path, false)
	deep, deepErr := s.List(ctx, path, true)
	slices.Sort(deep)
	text += fmt.Sprintln(flat, deep)
	errs := []error{statErr, flatErr, deepErr}
	if statErr != nil || info.IsTerminal {
		content, err := s.Load(ctx, path)
		text, errs = text+fmt.Sprintf("%d %q\n", info.Size, content), append(errs, err)
	}
	for _, err := range errs {
		text += fmt.Sprintln(err == nil, errors.Is(err, fs.ErrNotExist))
	}
	return text
}

// The library has no suite, so its storage on a disk is the model.
func TestCertmagicAgreesWithFileStorage(t *testing.T) {
	onSplit(t, func(t *testing.T, c *split) {
		ctx, model := t.Context(), &certmagic.FileStorage{Path: t.TempDir()}
		a, b := kvcertmagic.New(c.Node(1), "{shop}"), kvcertmagic.New(c.Node(4), "{shop}")
		is(t, kvcertmagic.New(c.Node(1), "{shop}/other").Store(ctx, "x", nil), nil)
		is(t, a.Store(ctx, "", nil), kv.ErrInvalid)
		files := strings.Fields("a/b/c a/b/d a/b.crt a/e/f/g a/empty ab/c top")
		paths := append(strings.Fields("a a/ a/b a/e ab a/b/x t missing/x"), "")
		for _, file := range files {
			content := []byte(strings.TrimPrefix(file, "a/empty"))
			is(t, a.Store(ctx, file, content), nil)
			is(t, model.Store(ctx, file, content), nil)
		}
		c.wantSpread(t, "certmagic/")
		for _, gone := range strings.Fields("missing a/b/c a/b a top") {
			is(t, a.Delete(ctx, gone), nil)
			is(t, model.Delete(ctx, gone), nil)
			for _, path := range slices.Concat(files, paths) {
				equal(t, path+" without "+gone, describe(ctx, b, path), describe(ctx, model, path))
			}
		}

		written := time.Now() // certmagic chooses the newest account by it
		is(t, a.Store(ctx, "top", nil), nil)
		equal(t, "age", result(b.Stat(ctx, "top")).of(t).Modified.Sub(written), 0)
	})
}

// If Exists gave up with the node, certmagic would order the certificate again.
func TestCertmagicWaitsThroughAnOutage(t *testing.T) {
	onSplit(t, func(t *testing.T, c *split) {
		ctx, s := t.Context(), kvcertmagic.New(c.Node(1), "shop")
		is(t, s.Store(ctx, "dir/file", nil), nil)
		is(t, s.Lock(ctx, "lock"), nil)
		c.outage()
		var calls sync.WaitGroup
		calls.Go(func() { equal(t, "Exists", s.Exists(ctx, "dir/file"), true) })
		calls.Go(func() { equal(t, "files", len(result(s.List(ctx, "dir", true)).of(t)), 1) })
		calls.Go(func() { is(t, s.Store(ctx, "new", nil), nil) })
		calls.Go(func() { is(t, s.Delete(ctx, "old"), nil) })
		time.Sleep(20 * time.Second)
		c.SetQuorum(true)
		calls.Wait()
		other := kvcertmagic.New(c.Node(4), "shop")
		equal(t, "TryLock", result(other.TryLock(ctx, "lock")).of(t), false)
		is(t, s.Unlock(ctx, "lock"), nil)
	})
}

func TestCertmagicLocks(t *testing.T) {
	onSplit(t, func(t *testing.T, c *split) {
		ctx := t.Context()
		a, b := kvcertmagic.New(c.Node(1), "shop"), kvcertmagic.New(c.Node(4), "shop")
		is(t, a.Unlock(ctx, "x"), kv.ErrInvalid)
		is(t, a.RenewLockLease(ctx, "x", time.Hour), kv.ErrInvalid)
		is(t, a.Lock(ctx, "x"), nil)
		is(t, a.RenewLockLease(ctx, "x", time.Hour), nil)
		for _, s := range []*kvcertmagic.Storage{a, b} {
			equal(t, "TryLock", result(s.TryLock(ctx, "x")).of(t), false)
			soon, cancel := context.WithTimeout(ctx, time.Second)
			is(t, s.Lock(soon, "x"), context.DeadlineExceeded)
			cancel()
		}
		is(t, b.Unlock(ctx, "x"), kv.ErrInvalid)
		equal(t, "locks among the files", a.Exists(ctx, "x"), false)

		// The lock is lost. Another host gets it, but no other caller of the same storage does.
		c.outage()
		time.Sleep(time.Minute)
		c.SetQuorum(true)
		equal(t, "TryLock beside the holder", result(a.TryLock(ctx, "x")).of(t), false)
		is(t, b.Lock(ctx, "x"), nil)
		var step atomic.Int64
		var waiters sync.WaitGroup
		waiters.Go(func() {
			is(t, a.RenewLockLease(ctx, "x", time.Hour), nil)
			equal(t, "step of the renewal", step.Add(1), 2)
			equal(t, "TryLock after it", result(b.TryLock(ctx, "x")).of(t), false)
			is(t, a.Unlock(ctx, "x"), nil)
		})
		waiters.Go(func() {
			is(t, a.Lock(ctx, "x"), nil)
			equal(t, "step of the next caller", step.Add(1), 3)
			is(t, a.Unlock(ctx, "x"), nil)
		})
		time.Sleep(time.Second)
		step.Add(1)
		is(t, b.Unlock(ctx, "x"), nil)
		waiters.Wait()
		equal(t, "TryLock at the end", result(b.TryLock(ctx, "x")).of(t), true)
		is(t, b.Unlock(ctx, "x"), nil)
	})
}

// A value of another format is an error, and never a missing file that certmagic would replace.
func FuzzCertmagicFile(f *testing.F) {
	for _, seed := range []string{"", "\x01", "\x0112345678", "\x0112345678x", "\x0212345678x"} {
		f.Add([]byte(seed))
	}
	n, err := kv.Open(f.Context(), kv.Options{})
	if err != nil {
		f.Fatal(err)
	}
	defer n.Close()
	f.Fuzz(func(t *testing.T, value []byte) {
		is(t, n.Set(t.Context(), []byte("certmagic/shop/file"), value), nil)
		content, err := kvcertmagic.New(n, "shop").Load(t.Context(), "file")
		if len(value) < 9 || value[0] != 1 {
			is(t, err, fs.ErrInvalid)
		} else {
			equal(t, "content", result(content, err).of(t), value[9:])
		}
	})
}
