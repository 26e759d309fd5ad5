//go:build heavy

package kv_test

import (
	"encoding/json"
	"errors"
	"testing"

	"github.com/hessonite/kv"
)

func inMemory(t *testing.T) *kv.Node {
	t.Helper()
	n, err := kv.Open(t.Context(), kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Close() })
	return n
}

func TestTransactValueIsOfTheRunThatCommitted(t *testing.T) {
	n, key, runs := inMemory(t), []byte("k"), 0
	var version kv.Version
	got, err := kv.TransactValue(t.Context(), n, func(tx *kv.Tx) (int, error) {
		runs++
		_, _ = tx.Get(key)
		tx.Set([]byte("other"), nil)
		if runs == 1 { // so that this run loses
			return runs, n.Set(t.Context(), key, nil)
		}
		return runs, nil
	}, kv.WriteVersion(&version))
	if got != 2 || err != nil || version.IsZero() {
		t.Errorf("got run %d, version %v and %v, want run 2", got, version, err)
	}
}

func TestTransactValueIsZeroWithAnyError(t *testing.T) {
	n, own := inMemory(t), errors.New("own")
	for want, f := range map[error]func(*kv.Tx) (int, error){
		own:           func(*kv.Tx) (int, error) { return 1, own },
		kv.ErrInvalid: nil,
		kv.ErrEmptyKey: func(tx *kv.Tx) (int, error) {
			tx.Set(nil, nil)
			return 1, nil
		},
	} {
		if got, err := kv.TransactValue(t.Context(), n, f); got != 0 || !errors.Is(err, want) {
			t.Errorf("got %d and %v, want 0 and %v", got, err, want)
		}
	}
}

func TestCollect(t *testing.T) {
	n := inMemory(t)
	none, err := kv.Collect(n.Scan(t.Context(), nil))
	if text, _ := json.Marshal(none); string(text) != "[]" || err != nil {
		t.Errorf("got %s and %v, want an empty list", text, err)
	}
	err = errors.Join(n.Set(t.Context(), []byte("a"), nil), n.Set(t.Context(), []byte("b"), nil))
	if err != nil {
		t.Fatal(err)
	}
	all, err := kv.Collect(n.Scan(t.Context(), nil, kv.Sorted()))
	if len(all) != 2 || string(all[0].Key)+string(all[1].Key) != "ab" || err != nil {
		t.Errorf("got %v and %v, want a and b", all, err)
	}
	some, err := kv.Collect(func(yield func(int, error) bool) {
		if yield(1, nil) && yield(0, kv.ErrBusy) {
			t.Error("it goes on after an error")
		}
	})
	if some != nil || !errors.Is(err, kv.ErrBusy) {
		t.Errorf("got %v and %v, want nil and the error", some, err)
	}
}
