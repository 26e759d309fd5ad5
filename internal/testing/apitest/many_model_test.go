//go:build heavy

package apitest

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testseed"
	"github.com/hessonite/kv/kvtest"
)

// onBothEngines runs a test in virtual time, in memory and on disk.
func onBothEngines(t *testing.T, f func(t *testing.T, opts ...kvtest.Option)) {
	t.Run("memory", func(t *testing.T) { bubble(t, func(t *testing.T) { f(t) }) })
	t.Run("disk", func(t *testing.T) { bubble(t, func(t *testing.T) { f(t, kvtest.OnDisk()) }) })
}

// manyModel is what a cluster should hold.
type manyModel struct {
	*rand.Rand
	t     *testing.T
	items map[string]kv.Item
}

func (m *manyModel) prefix() string {
	return []string{"k", "k1", "{a}", "{b}", "{b}1", "{", "\xff"}[m.IntN(7)]
}

func (m *manyModel) key(prefix string) string {
	return prefix + []string{"", "\x00", "\xff", "1", "11", "2", "3", "4"}[m.IntN(8)]
}

// write sets a key. Some entries expire soon, and some writes leave a hidden receipt.
func (m *manyModel) write(n *kv.Node) {
	it := kv.Item{Key: []byte(m.key(m.prefix())), Value: []byte("value")[:m.IntN(5)]}
	if m.IntN(3) == 0 {
		it.ExpiresAt = time.UnixMilli(time.Now().UnixMilli() + 1 + m.Int64N(4))
	}
	opts := []kv.WriteOption{kv.ExpireAt(it.ExpiresAt), kv.WriteVersion(&it.Version)}
	if m.IntN(3) == 0 {
		opts = append(opts, kv.Once(kv.NewRequestID()))
	}
	must(m.t, n.Set(m.t.Context(), it.Key, it.Value, opts...))
	m.items[string(it.Key)] = it
}

// query draws the arguments of a scan, and returns them with what it should yield.
func (m *manyModel) query() (_ []byte, opts []kv.ScanOption, want []kv.Item) {
	prefix, direction := m.prefix(), 1
	if m.IntN(2) == 0 {
		opts, direction = append(opts, kv.Reverse()), -1
	}
	slot := func(k string) cluster.Slot { return cluster.KeySlot([]byte(k)) }
	sorted := m.IntN(2) == 0
	if sorted {
		opts = append(opts, kv.Sorted())
	}
	order := func(a, b string) int {
		if sorted {
			return direction * cmp.Compare(a, b)
		}
		return direction * cmp.Or(cmp.Compare(slot(a), slot(b)), cmp.Compare(a, b))
	}
	keys := slices.SortedFunc(maps.Keys(m.items), order)
	keep := func(f func(string) bool, o ...kv.ScanOption) {
		keys = slices.DeleteFunc(keys, func(k string) bool { return !f(k) })
		opts = append(opts, o...)
	}
	keep(func(k string) bool { return strings.HasPrefix(k, prefix) })
	switch from, to := m.key(prefix), m.key(prefix); m.IntN(6) {
	case 0:
		keep(func(k string) bool { return k >= from }, kv.Between([]byte(from), nil))
	case 1:
		keep(func(k string) bool { return k < to }, kv.Between(nil, []byte(to)))
	case 2:
		keep(func(k string) bool { return k >= from && k < to },
			kv.Between([]byte(from), []byte(to)))
	}
	switch at := m.key([]string{prefix, prefix, m.prefix()}[m.IntN(3)]); m.IntN(5) {
	case 0, 1:
		keep(func(k string) bool { return order(k, at) > 0 }, kv.After([]byte(at)))
	case 2:
		keep(func(k string) bool { return slot(k) == slot(at) }, kv.InSlot(slot(at)))
	}
	if most := 1 + m.IntN(12); most < 5 {
		opts, keys = append(opts, kv.Limit(most)), keys[:min(most, len(keys))]
	}
	for _, k := range keys {
		want = append(want, m.items[k])
	}
	if m.IntN(2) == 0 {
		opts = append(opts, kv.KeysOnly())
		for i := range want {
			want[i].Value = nil
		}
	}
	return []byte(prefix), opts, want
}

// check compares one random call with the model.
func (m *manyModel) check(n *kv.Node) {
	maps.DeleteFunc(m.items, func(_ string, it kv.Item) bool {
		return !it.ExpiresAt.IsZero() && !it.ExpiresAt.After(time.Now())
	})
	ctx := m.t.Context()
	prefix, opts, want := m.query()
	equal := func(call string, got, want any, err error) {
		if err != nil || !reflect.DeepEqual(got, want) {
			m.t.Fatalf("%s(%q, %#v) = %v, %v; want %v", call, prefix, opts, got, err, want)
		}
	}
	switch m.IntN(6) {
	case 0, 1:
		equal("Scan", scanItems(m.t, n, string(prefix), opts...), want, nil)
	case 2, 3:
		got, err := n.Count(ctx, prefix, opts...)
		equal("Count", got, len(want), err)
	case 4:
		got, err := n.DeletePrefix(ctx, prefix, opts...)
		equal("DeletePrefix", got, len(want), err)
		for _, it := range want {
			delete(m.items, string(it.Key))
		}
	default:
		keys := make([][]byte, m.IntN(40))
		want = make([]kv.Item, len(keys))
		for i := range keys {
			keys[i] = []byte(m.key(m.prefix()))
			want[i] = m.items[string(keys[i])]
			want[i].Key = keys[i]
		}
		got, err := n.GetMany(ctx, keys)
		prefix, opts = nil, nil
		equal("GetMany", got, want, err)
	}
}

func scanItems(t *testing.T, n *kv.Node, prefix string, opts ...kv.ScanOption) (items []kv.Item) {
	t.Helper()
	for it, err := range n.Scan(t.Context(), []byte(prefix), opts...) {
		must(t, err)
		items = append(items, it)
	}
	return items
}

// One group has the slots in the middle, the other those at both ends. Both borders lie within a
// shard. The third node only forwards.
func TestManyAgainstAModel(t *testing.T) {
	onBothEngines(t, func(t *testing.T, opts ...kvtest.Option) {
		seed := testseed.For(t)
		t.Logf("seed %d", seed)
		m := &manyModel{rand.New(rand.NewPCG(seed, 0)), t, map[string]kv.Item{}}
		c := newCluster(t, 3, opts...)
		middle := cluster.Slots(cluster.KeySlot([]byte("{b}")), 10_000)
		for i, slots := range []cluster.SlotSet{middle, cluster.AllSlots().Minus(middle)} {
			_, err := c.Node(i).AssignSlots(t.Context(), slots)
			must(t, err)
		}
		settle(t, c)
		for range 400 {
			m.write(c.Node(m.IntN(3)))
			m.write(c.Node(m.IntN(3)))
			time.Sleep(time.Millisecond)
			m.check(c.Node(m.IntN(3)))
		}
	})
}
