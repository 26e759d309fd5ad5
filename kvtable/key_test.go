//go:build heavy

package kvtable

import (
	"bytes"
	"cmp"
	"encoding/json"
	"math"
	"math/big"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/hessonite/kv/internal/testing/property"
)

// drawParts draws two parts of one kind, and says how they compare.
func drawParts(t *rapid.T) (a, b any, order int) {
	switch rapid.IntRange(0, 5).Draw(t, "kind") {
	case 0:
		text := rapid.SliceOfN(rapid.SampledFrom([]byte("\x00 !#$%&/01az{|}\x7f\xff")), 0, 3)
		x, y := text.Draw(t, "a"), text.Draw(t, "b")
		return x, string(y), bytes.Compare(x, y)
	case 1:
		x, y := rapid.Int64().Draw(t, "a"), rapid.Uint64().Draw(t, "b")
		return x, y, big.NewInt(x).Cmp(new(big.Int).SetUint64(y))
	case 2:
		x, y := rapid.Int64().Draw(t, "a"), rapid.Int16().Draw(t, "b")
		return time.Duration(x), y, cmp.Compare(x, int64(y))
	case 3:
		floats := rapid.OneOf(rapid.Float64(), rapid.SampledFrom(
			[]float64{math.NaN(), math.Inf(-1), math.Inf(1), math.Copysign(0, -1), 0}))
		x, y := floats.Draw(t, "a"), floats.Draw(t, "b")
		return x, y, cmp.Compare(x, y)
	case 4:
		seconds := rapid.Int64Range(-1<<45, 1<<45)
		x := time.Unix(seconds.Draw(t, "a"), rapid.Int64Range(0, 1e9-1).Draw(t, "nanos"))
		y := time.Unix(seconds.Draw(t, "b"), 0).In(time.FixedZone("", 3600))
		return x, y, x.Compare(y)
	}
	type uuid [16]byte
	x, y := uuid{rapid.Byte().Draw(t, "a")}, [16]byte{rapid.Byte().Draw(t, "b")}
	return x, y, bytes.Compare(x[:], y[:])
}

func TestKeysSortAsTheirParts(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		a1, b1, first := drawParts(t)
		a2, b2, second := drawParts(t)
		a, b := K(a1, a2), K(b1, b2)
		if got := strings.Compare(a.text, b.text); got != cmp.Or(first, second) {
			t.Fatalf("%q and %q compare as %d", a, b, got)
		}
		if strings.HasPrefix(b.text, K(a1).text) != (first == 0) {
			t.Fatalf("%q is wrongly a prefix of %q, or none", K(a1), b)
		}
		if K(a1).text+" "+b.text >= a.text+" "+b.text || strings.ContainsAny(a.text, "{ $\n") {
			t.Fatalf("%q does not fit into an index", a)
		}
		var back Key
		raw, _ := json.Marshal(a)
		if err := json.Unmarshal(raw, &back); err != nil || back != a || K(a.Parts()...) != a {
			t.Fatalf("%q comes back as %q, %v, and has the parts %v", a, back, err, a.Parts())
		}
	})
}

func TestKeysAtTheEdges(t *testing.T) {
	if K("").IsZero() || !K().IsZero() || K(K("a"), 1) != K("a", uint8(1)) {
		t.Error("the empty part, or a key as a part, is wrong")
	}
	for _, part := range []any{nil, struct{}{}, new([]int), []int{1}, [4]byte{}, complex(1, 1)} {
		func() {
			defer func() { _ = recover() }()
			t.Errorf("a part of type %T gives %q", part, K(part))
		}()
	}
}

func FuzzParseKey(f *testing.F) {
	f.Add(K("a{\xff", -17, 2.5, true, time.Unix(1, 2), [16]byte{1}).text)
	f.Add("!@#!x#!u#!#%#|")
	f.Fuzz(func(t *testing.T, text string) {
		if k, err := ParseKey(text); err == nil && K(k.Parts()...) != k {
			t.Fatalf("%q gives %q, which has other parts", text, k)
		}
	})
}
