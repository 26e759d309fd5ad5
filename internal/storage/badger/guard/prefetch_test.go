package guard

import (
	"encoding/binary"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/dgraph-io/badger/v4/skl"
	"github.com/dgraph-io/badger/v4/y"
)

// A search that ended elsewhere would fetch the wrong nodes, and nothing else would show that.
func TestSearchesEndWhereBadgersDo(t *testing.T) {
	if !knownBadger() {
		t.Fatal("Badger has changed: check Prefetch against its source, and adapt knownBadger")
	}
	seed := rand.Uint64()
	t.Log("seed", seed)
	rnd := rand.New(rand.NewPCG(seed, 0))
	someKey := func() []byte { // of 1 to 12 bytes, and often the same
		key := binary.BigEndian.AppendUint16(nil, uint16(rnd.IntN(3000)))
		return append(key, "0123456789"...)[:1+rnd.IntN(12)]
	}
	list := skl.NewSkiplist(1 << 20)
	for round := range 4 * sideBySide {
		searches := make([]search, round)
		for i := range searches {
			searches[i] = searchFor(someKey())
		}
		inside(list).find(searches)
		for _, s := range searches {
			buf, found := inside(list).arena.buf, uint64(math.MaxUint64)
			if s.next != 0 {
				key := binary.NativeEndian.Uint32(buf[s.next+nodeKey:])
				found = binary.BigEndian.Uint64(buf[key:])
			}
			if want := firstFrom(list, s.prefix); s.level != -1 || found != want {
				t.Fatalf("the search for %016x ends on level %d before %016x, want %016x",
					s.prefix, s.level, found, want)
			}
		}
		for range 20 { // with keys of one length, the prefixes are in the order of the list
			key := append(someKey(), make([]byte, 12)...)[:12]
			list.Put(y.KeyWithTs(key, uint64(round)), y.ValueStruct{})
		}
	}
}

// firstFrom returns the lowest prefix in the list that is not below prefix, or else the highest
// number.
func firstFrom(list *skl.Skiplist, prefix uint64) uint64 {
	it := list.NewIterator()
	defer it.Close()
	it.Seek(y.KeyWithTs(binary.BigEndian.AppendUint64(nil, prefix), 0))
	if !it.Valid() {
		return math.MaxUint64
	}
	return binary.BigEndian.Uint64(it.Key())
}
