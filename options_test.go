//go:build heavy

package kv_test

import (
	"errors"
	"fmt"
	"iter"
	"strings"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

// writeOptions has an option for each decision. optionFamily returns what an option decides.
var writeOptions = map[string]kv.WriteOption{
	"IfAbsent": kv.IfAbsent(), "IfExists": kv.IfExists(), "IfVersion": kv.IfVersion(kv.Version{}),
	"TTL": kv.TTL(time.Hour), "ExpireAt": kv.ExpireAt(time.Unix(1<<40, 0)), "ExpireAt never": kv.ExpireAt(time.Time{}), "KeepTTL": kv.KeepTTL(),
	"AckLocal": kv.AckLocal(), "AckInSync": kv.AckInSync(), "LocalOnly": kv.LocalOnly(), "WriteVersion": kv.WriteVersion(new(kv.Version)),
}

func optionFamily(name string) string {
	switch name {
	case "IfAbsent", "IfExists", "IfVersion":
		return "condition"
	case "TTL", "ExpireAt", "ExpireAt never", "KeepTTL":
		return "expiry"
	case "AckLocal", "AckInSync":
		return "acknowledgement"
	}
	return name
}

// Each call gets each option, and each pair of options. If an option does not fit the call, or two
// options decide the same thing, the call is refused and nothing has happened.
func TestOptionsThatDoNotFit(t *testing.T) {
	ctx := t.Context()
	n, err := kv.Open(ctx, kv.Options{})
	must(t, err)
	defer n.Close()
	k := []byte("k")
	batch := func(add func(b *kv.Batch), opts ...kv.WriteOption) error {
		var b kv.Batch
		b.Set([]byte("other"), []byte("changed"))
		add(&b)
		_, err := n.Write(ctx, &b, opts...)
		return err
	}
	calls := map[string]struct {
		refuses string
		do      func(opts ...kv.WriteOption) error
	}{
		"Set":    {"", func(o ...kv.WriteOption) error { return n.Set(ctx, k, []byte("changed"), o...) }},
		"Delete": {"expiry", func(o ...kv.WriteOption) error { return n.Delete(ctx, k, o...) }},
		"CompareAndSet": {"condition", func(o ...kv.WriteOption) error {
			return n.CompareAndSet(ctx, k, []byte("old"), []byte("changed"), o...)
		}},
		"Write": {"condition expiry", func(o ...kv.WriteOption) error {
			return batch(func(b *kv.Batch) { b.Set(k, []byte("changed")) }, o...)
		}},
		"Batch.Set": {"acknowledgement LocalOnly WriteVersion", func(o ...kv.WriteOption) error {
			return batch(func(b *kv.Batch) { b.Set(k, []byte("changed"), o...) })
		}},
		"Batch.Delete": {"acknowledgement LocalOnly WriteVersion expiry", func(o ...kv.WriteOption) error {
			return batch(func(b *kv.Batch) { b.Delete(k, o...) })
		}},
	}
	check := func(what string, refused bool, do func(opts ...kv.WriteOption) error, opts ...kv.WriteOption) {
		t.Helper()
		must(t, n.Set(ctx, k, []byte("old")))
		must(t, n.Set(ctx, []byte("other"), []byte("old")))
		if err := do(opts...); errors.Is(err, kv.ErrInvalid) != refused {
			t.Errorf("%s: %v; it should be refused: %v", what, err, refused)
		}
		if !refused {
			return
		}
		for _, k := range []string{"k", "other"} {
			if v, err := n.Get(ctx, []byte(k)); err != nil || string(v) != "old" {
				t.Errorf("%s: refused, and %s holds %q, %v", what, k, v, err)
			}
		}
	}
	for name, c := range calls {
		for a, x := range writeOptions {
			odd := containsWord(c.refuses, optionFamily(a))
			check(fmt.Sprintf("%s with %s", name, a), odd, c.do, x)
			for b, y := range writeOptions {
				bad := odd || containsWord(c.refuses, optionFamily(b))
				if optionFamily(a) == optionFamily(b) {
					bad = bad || a != b || optionFamily(a) == "condition"
				}
				check(fmt.Sprintf("%s with %s and %s", name, a, b), bad, c.do, x, y)
			}
		}
	}
	// Reset clears the fault of a batch.
	var b kv.Batch
	b.Set(k, nil, kv.AckLocal())
	b.Reset()
	b.Set(k, nil)
	_, err = n.Write(ctx, &b)
	must(t, err)
}

func containsWord(words, word string) bool {
	for w := range strings.FieldsSeq(words) {
		if w == word {
			return true
		}
	}
	return false
}

// A variable holds the version of an earlier write. If the next write is refused, WriteVersion
// clears the variable, so that nobody takes that version for the refused write's.
func TestWriteVersionOfARefusedWrite(t *testing.T) {
	n, err := kv.Open(t.Context(), kv.Options{})
	must(t, err)
	defer n.Close()
	var v kv.Version
	for what, opts := range map[string][]kv.WriteOption{"options": {kv.WriteVersion(&v), kv.IfAbsent(), kv.IfExists()}, "conflict": {kv.IfAbsent(), kv.WriteVersion(&v)}} {
		must(t, n.Set(t.Context(), []byte("k"), nil, kv.WriteVersion(&v)))
		if err := n.Set(t.Context(), []byte("k"), nil, opts...); err == nil || !v.IsZero() {
			t.Errorf("%s: %v, version %v; want an error and no version", what, err, v)
		}
	}
}

func TestReadOptionsThatDoNotFit(t *testing.T) {
	ctx := t.Context()
	n, err := kv.Open(ctx, kv.Options{})
	must(t, err)
	defer n.Close()
	k := []byte("k")
	var v, w kv.Version
	must(t, n.Set(ctx, k, nil, kv.WriteVersion(&v)))
	must(t, n.Set(ctx, k, nil, kv.WriteVersion(&w)))
	type both = kv.ReadScanOption
	for what, c := range map[string]struct {
		refused bool
		opts    []both
	}{
		"Linearizable, AtLeast":            {false, []both{kv.Linearizable(), kv.AtLeast(v)}},
		"Stale, AtLeast":                   {false, []both{kv.Stale(time.Hour), kv.AtLeast(v)}},
		"the same twice":                   {false, []both{kv.Stale(time.Hour), kv.AtLeast(v), kv.AtLeast(v), kv.Stale(time.Hour)}},
		"Linearizable, Stale":              {true, []both{kv.Linearizable(), kv.Stale(time.Hour)}},
		"Stale twice":                      {true, []both{kv.Stale(time.Minute), kv.Stale(time.Hour)}},
		"Stale, and Stale of no time":      {true, []both{kv.Stale(time.Minute), kv.Stale(0)}},
		"AtLeast twice":                    {true, []both{kv.AtLeast(v), kv.AtLeast(w)}},
		"EarlierData, Linearizable":        {true, []both{kv.EarlierData(), kv.Linearizable()}},
		"EarlierData, Stale":               {true, []both{kv.EarlierData(), kv.Stale(time.Hour)}},
		"EarlierData, AtLeast":             {true, []both{kv.EarlierData(), kv.AtLeast(v)}},
		"EarlierData, Stale of no time":    {false, []both{kv.EarlierData(), kv.Stale(0)}},
		"Linearizable, Linearizable again": {false, []both{kv.Linearizable(), kv.Linearizable()}},
	} {
		var reads []kv.ReadOption
		var scans []kv.ScanOption
		for _, o := range c.opts {
			reads, scans = append(reads, o), append(scans, o)
		}
		_, get := n.Get(ctx, k, reads...)
		_, into := n.AppendGet(ctx, nil, k, reads...)
		_, lookup := n.Lookup(ctx, k, reads...)
		for call, err := range map[string]error{"Get": get, "AppendGet": into, "Lookup": lookup, "Scan": scanError(n.Scan(ctx, k, scans...))} {
			if errors.Is(err, kv.ErrInvalid) != c.refused || !c.refused && err != nil {
				t.Errorf("%s with %s: %v; it should be refused: %v", call, what, err, c.refused)
			}
		}
	}
	slot := cluster.KeySlot(k)
	for what, opts := range map[string][]kv.ScanOption{
		"Limit": {kv.Limit(1), kv.Limit(2)}, "InSlot": {kv.InSlot(slot), kv.InSlot(slot + 1)}, "After": {kv.After([]byte("a")), kv.After([]byte("b"))},
	} {
		if err := scanError(n.Scan(ctx, k, opts...)); !errors.Is(err, kv.ErrInvalid) {
			t.Errorf("two of %s: %v", what, err)
		}
		must(t, scanError(n.Scan(ctx, k, opts[0], opts[0])))
	}
	for _, err := range n.Watch(ctx, nil, kv.Start, kv.Progress(time.Second), kv.Progress(time.Minute)) {
		if !errors.Is(err, kv.ErrInvalid) {
			t.Errorf("two of Progress: %v", err)
		}
		break
	}
}

func scanError(entries iter.Seq2[kv.Item, error]) error {
	for _, err := range entries {
		if err != nil {
			return err
		}
	}
	return nil
}
