//go:build heavy

package node

import (
	"bytes"
	"fmt"
	"os"
	"reflect"
	"testing"

	"github.com/hessonite/kv/internal/node/wire"
)

// goldenLevel1 holds the beats with the version of a view, which those of goldenFile lack.
const goldenLevel1 = "testdata/wire1-level1.txt"

func levelOneMessages() []message {
	b := wire.Beat{Stamp: testStamp, End: 50, Commit: 49, Behind: 1 << 33, Echo: 4, View: 77}
	return []message{
		{"beat", b, b.Encode(wire.KindBeat), decodesBeat},
		{"log", b, b.Encode(wire.KindLog), decodesBeat},
	}
}

func TestGoldenLevel1(t *testing.T) {
	var now bytes.Buffer
	for _, m := range levelOneMessages() {
		fmt.Fprintf(&now, "%s: %x\n", m.name, m.bytes)
		if got, err := m.decode(m.bytes); err != nil || !reflect.DeepEqual(got, m.value) {
			t.Errorf("%s is read as %+v, %v; want %+v", m.name, got, err, m.value)
		}
	}
	if *update {
		if err := os.WriteFile(goldenLevel1, now.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(goldenLevel1)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(now.Bytes(), want) {
		t.Errorf("what is said has changed:\n%swant:\n%s", now.Bytes(), want)
	}
}
