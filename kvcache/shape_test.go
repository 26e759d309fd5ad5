//go:build heavy

package kvcache_test

import (
	"context"
	"encoding/json"
	"errors"
	"math/big"
	"net"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvcache"
	"github.com/hessonite/kv/kvtest"
)

// getAs gets a key through a new cache of v's type, and reports whether that has loaded v.
func getAs[V any](t *testing.T, n *kv.Node, key string, v V) (got V, loaded bool, err error) {
	t.Helper()
	c, err := kvcache.New(n, kvcache.Options[V]{Prefix: "c:", TTL: time.Hour})
	must(t, err)
	defer c.Close()
	got, err = c.Get(within(t, time.Minute), key, func(context.Context) (V, error) {
		loaded = true
		return v, nil
	})
	return got, loaded, err
}

// wantOneLoad fails unless the first of two Gets loads v, and the second is a hit.
func wantOneLoad[V any](t *testing.T, n *kv.Node, key string, v V) {
	t.Helper()
	for _, want := range []bool{true, false} {
		if got, loaded, err := getAs(t, n, key, v); loaded != want || err != nil {
			t.Errorf("%T: %+v, %v; loaded: %v, want %v", v, got, err, loaded, want)
		}
	}
}

func wantReport[V any](t *testing.T, n *kv.Node, v V, text string) {
	t.Helper()
	_, _, err := getAs(t, n, reflect.TypeFor[V]().String(), v)
	if !errors.Is(err, kv.ErrInvalid) || !strings.Contains(err.Error(), text) {
		t.Errorf("%T: %v; want a report with %q", v, err, text)
	}
}

func TestEntryOfAnotherShape(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := kvtest.NewGroup(t, 1).Node(0)
		withoutShape := []byte("\x01" + `{"Euros":4}`)
		must(t, n.Set(t.Context(), []byte("c:k"), withoutShape, kv.TTL(time.Hour)))
		wantOneLoad(t, n, "k", struct{ Cents int }{4})
		wantOneLoad(t, n, "k", struct{ Price int }{4})
		wantOneLoad(t, n, "k", struct{ Price, Tax int }{4, 1})
		wantOneLoad(t, n, "list", []struct{ Cents int }{{4}})
		wantOneLoad(t, n, "list", []struct{ Price int }{{4}})
		type withDiscount struct {
			Price, Tax int
			Discount   int `json:",omitempty"`
		}
		wantOneLoad(t, n, "k", withDiscount{4, 1, 2})
	})
}

func TestWhatJSONCannotCarry(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := kvtest.NewGroup(t, 1).Node(0)
		type private struct{ cents int }
		type stamped struct {
			time.Time // lends its MarshalJSON to the whole struct
			Cents     int
		}
		wantReport(t, n, private{4}, "private).cents")
		wantReport(t, n, map[string][]*private{"a": {{4}}}, ")[][].cents")
		wantReport(t, n, struct{ at time.Time }{time.Now()}, ").at")
		wantReport(t, n, stamped{time.Now(), 4}, ").Cents")
		wantReport(t, n, "\xffab", "(string)")
		wantReport(t, n, map[string]int{"\xff": 1}, ")[]")
		wantReport(t, n, struct{ V any }{4}, ").V")
		wantReport(t, n, struct{ V error }{errPlanned}, "cannot carry")
	})
}

func TestWhatJSONCarries(t *testing.T) {
	type base struct{ ID int }
	type row struct {
		base
		mu      sync.Mutex
		At      time.Time
		Big     *big.Int
		Address net.IP
		Raw     json.RawMessage
		ByDay   map[time.Time]int
		Tags    []string `json:",omitempty"`
		Derived int      `json:"-" kv:"-"`
		Any     any
		Bytes   []byte
		Next    *row
	}
	bubble(t, func(t *testing.T) {
		wantOneLoad(t, kvtest.NewGroup(t, 1).Node(0), "k", &row{base: base{1}, mu: sync.Mutex{},
			At: time.Now(), Big: big.NewInt(7), Address: net.IP{10, 0, 0, 1},
			Raw: json.RawMessage("[ 1 ]"), ByDay: map[time.Time]int{time.Now(): 1},
			Tags: []string{}, Derived: 1, Any: []any{1.5, "a"}, Bytes: []byte{0xff},
			Next: &row{}})
	})
}

// Release 532478a has stored values that begin with 1. Claims begin with 3, and expire.
func TestStoredFormats(t *testing.T) {
	const want = "\x04\xfa\x001\x8fB\xabfq\x00\x00\x00\x00\x00\x00\x00\x007"
	bubble(t, func(t *testing.T) {
		n := kvtest.NewGroup(t, 1).Node(0)
		c := open(t, n, options{})
		must(t, n.Set(t.Context(), []byte("c:old"), []byte("\x015"), kv.TTL(time.Hour)))
		wantValue(t, c, "old", gives(6), 5)
		wantValue(t, c, "k", func(ctx context.Context) (int, error) {
			it, err := n.Lookup(ctx, []byte("c:k"))
			if err == nil && (it.Value[0] != 3 || it.ExpiresAt.IsZero()) {
				t.Errorf("the claim is %+v", it)
			}
			return 7, err
		}, 7)
		if got, err := n.Get(t.Context(), []byte("c:k")); string(got) != want {
			t.Errorf("the entry is %q, %v; want %q", got, err, want)
		}
	})
}

func TestAFieldThatJSONHidesIsRefused(t *testing.T) {
	type account struct {
		Name string
		Hash string `json:"-"`
	}
	type decoded struct{ selfDecoding }
	bubble(t, func(t *testing.T) {
		n := kvtest.NewGroup(t, 1).Node(0)
		_, err := kvcache.New(n, kvcache.Options[*account]{Prefix: "c:", TTL: time.Hour})
		if !errors.Is(err, kv.ErrInvalid) {
			t.Errorf("New: got %v, want ErrInvalid", err)
		}
		c, err := kvcache.New(n, kvcache.Options[decoded]{Prefix: "c:", TTL: time.Hour})
		must(t, err)
		defer c.Close()
		_, err = c.Get(t.Context(), "k", func(context.Context) (decoded, error) {
			return decoded{selfDecoding{Hash: "x"}}, nil
		})
		if !errors.Is(err, kv.ErrInvalid) {
			t.Errorf("Get: got %v, want ErrInvalid", err)
		}
	})
}

// selfDecoding might fill its hidden field itself, so only a value shows that it does not.
type selfDecoding struct {
	Hash string `json:"-"`
}

func (*selfDecoding) UnmarshalJSON([]byte) error { return nil }
