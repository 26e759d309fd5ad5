//go:build heavy

package kvtable_test

import (
	"context"
	"errors"
	"iter"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/kvtest"
)

type resetToken struct {
	ID      int
	User    string
	Expires time.Time
}

// The first tokens and keys expire, and there are more of them than a page holds. The last lasts.
const expiringTokens = 300

func TestNoReadShowsAnExpiredEntryOnAFullDisk(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		c, ctx := kvtest.NewHosts(t, 3), t.Context()
		c.Settle()
		tokens := kvtable.New("tokens", func(v resetToken) kvtable.Key { return kvtable.K(v.ID) },
			kvtable.Options[resetToken]{Expires: func(v resetToken) time.Time { return v.Expires }})
		byUser := tokens.Index("user", func(v resetToken) kvtable.Key { return kvtable.K(v.User) })
		testkit.Must(t, tokens.Prepare(ctx, c.Node(0)))
		testkit.Must(t, c.Node(0).Transact(ctx, func(tx *kv.Tx) (err error) {
			for i := range expiringTokens + 1 {
				ttl := 20 * time.Second
				if i == expiringTokens {
					ttl = time.Hour
				}
				err = errors.Join(err, tokens.Put(tx, resetToken{i, "ann", tx.Now().Add(ttl)}))
				tx.Set(resetKey(i), []byte("ann"), kv.TTL(ttl))
			}
			return err
		}))
		for i := range c.Len() {
			c.FillDisk(i, 150<<20)
		}
		synctest.Sleep(30 * time.Second)

		for i := range c.Len() {
			n := c.Node(i)
			for name, read := range waysToRead(ctx, n) {
				err := read("reset/", func(r kv.Reader) { wantOnlyTheLastKey(t, name, r) })
				testkit.Must(t, err)
				err = read(string(tokens.Prefix()), func(r kv.Reader) {
					wantOnlyTheLastToken(t, name, r, tokens, byUser)
				})
				testkit.Must(t, err)
			}
			for _, option := range []kv.ScanOption{kv.Linearizable(), kv.Stale(time.Minute)} {
				if count, err := n.Count(ctx, []byte("reset/"), option); count != 1 {
					t.Errorf("Count: got %d, %v", count, err)
				}
			}
		}
		n := c.Node(0)
		if _, err := n.Touch(ctx, resetKey(0), time.Hour); !errors.Is(err, kv.ErrNotFound) {
			t.Errorf("Touch: got %v", err)
		}
		if err := n.Set(ctx, resetKey(0), nil, kv.IfAbsent()); !errors.Is(err, kv.ErrFull) {
			t.Errorf("a write that depends on the expiry: got %v, want ErrFull", err)
		}
		if expired := c.Node(c.Primary(resetKey(0))).Status().Expired; expired > 0 {
			t.Errorf("the disk is not full enough: %d entries were deleted", expired)
		}
	})
}

func resetKey(i int) []byte { return []byte{'r', 'e', 's', 'e', 't', '/', byte(i >> 8), byte(i)} }

// waysToRead returns functions that call f with each kind of reader for a prefix.
func waysToRead(ctx context.Context, n *kv.Node) map[string]func(string, func(kv.Reader)) error {
	plain := func(options ...kv.ReadScanOption) func(string, func(kv.Reader)) error {
		return func(_ string, f func(kv.Reader)) error {
			f(n.Reader(ctx, options...))
			return nil
		}
	}
	return map[string]func(string, func(kv.Reader)) error{
		"default":      plain(),
		"linearizable": plain(kv.Linearizable()),
		"stale":        plain(kv.Stale(time.Minute)),
		"transaction": func(_ string, f func(kv.Reader)) error {
			return n.ReadTransact(ctx, func(tx *kv.ReadTx) error { f(tx); return nil })
		},
		"snapshot": func(prefix string, f func(kv.Reader)) error {
			return n.Snapshot(ctx, []byte(prefix), func(tx *kv.ReadTx) error { f(tx); return nil })
		},
	}
}

func wantOne[T any](t *testing.T, what string, all iter.Seq2[T, error]) {
	t.Helper()
	count := 0
	for _, err := range all {
		testkit.Must(t, err)
		count++
	}
	if count != 1 {
		t.Errorf("%s: got %d", what, count)
	}
}

func wantOnlyTheLastKey(t *testing.T, name string, r kv.Reader) {
	if _, err := r.Get(resetKey(0)); !errors.Is(err, kv.ErrNotFound) {
		t.Errorf("%s Get: got %v", name, err)
	}
	items, err := r.GetMany([][]byte{resetKey(0), resetKey(expiringTokens)})
	if err != nil || items[0].Exists() || !items[1].Exists() {
		t.Errorf("%s GetMany: got %v, %v", name, items, err)
	}
	wantOne(t, name+" Scan", r.Scan([]byte("reset/")))
}

func wantOnlyTheLastToken(
	t *testing.T, name string, r kv.Reader,
	tokens *kvtable.Table[resetToken], byUser *kvtable.Index[resetToken],
) {
	if _, err := tokens.Get(r, kvtable.K(0)); !errors.Is(err, kv.ErrNotFound) {
		t.Errorf("%s Table.Get: got %v", name, err)
	}
	wantOne(t, name+" Table.All", tokens.All(r, kvtable.Query{}))
	ofAnn := byUser.In(kvtable.K("ann"))
	wantOne(t, name+" Selection.All", ofAnn.All(r, kvtable.Query{}))
	if count, err := tokens.Count(r, kvtable.Query{}); count != 1 {
		t.Errorf("%s Table.Count: got %d, %v", name, count, err)
	}
	if page, total, err := ofAnn.ListWithTotal(r, kvtable.Query{Limit: 10}); total != 1 {
		t.Errorf("%s ListWithTotal: got %v, %d, %v", name, page, total, err)
	}
}
