package txn

import (
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/record"
)

var (
	sampleHead  = intentHead{sampleTxn, sampleRun, sampleSlot}
	samplePlace = place{sampleSlot, record.Decision, 2}
)

type decodedIntent struct {
	intentHead
	recs []record.Record
}

func intentFormat(b []byte) (any, []byte, error) {
	h, recs, err := decodeIntent(sampleSlot, b)
	return decodedIntent{h, recs}, encodeIntent(h, recs), err
}

func decisionFormat(b []byte) (any, []byte, error) {
	d, err := decodeDecision(samplePlace, b)
	return d, d.record().Value, err
}

func sampleIntents() []sample {
	recs := []record.Record{
		{Slot: sampleSlot, Key: sampleKey, Value: []byte("value"), ExpiresAt: 1 << 40},
		{Slot: sampleSlot, Key: []byte("{g}sum"), Value: []byte("-2"), Evictable: true},
		{Slot: sampleSlot, Key: []byte("{g}gone"), Tombstone: true},
	}
	return []sample{{"intent", decodedIntent{sampleHead, recs}, encodeIntent(sampleHead, recs)}}
}

func sampleDecisions() []sample {
	d := &decision{place: samplePlace, intentHead: sampleHead, slots: []cluster.Slot{1, sampleSlot}}
	return []sample{{"decision", d, d.record().Value}}
}

// These are stored, so every later release has to read them.
func TestGoldenRecords(t *testing.T) {
	checkGolden(t, "testdata/format1-intent.txt", intentFormat, sampleIntents())
	checkGolden(t, "testdata/format1-decision.txt", decisionFormat, sampleDecisions())
}

func TestForeignRecordsAreRefused(t *testing.T) {
	later := func(s []sample) []byte { return append([]byte{recordFormat + 1}, s[0].code[1:]...) }
	if _, _, err := decisionFormat(later(sampleDecisions())); err == nil {
		t.Error("a decision of a later format is accepted")
	}
	for name, b := range map[string][]byte{
		"a later format": later(sampleIntents()),
		"another slot":   encodeIntent(sampleHead, []record.Record{{Slot: 1, Key: sampleKey}}),
		"a hidden key": encodeIntent(sampleHead,
			[]record.Record{{Slot: sampleSlot, Key: samplePlace.key()}}),
	} {
		if _, _, err := intentFormat(b); err == nil {
			t.Errorf("an intent with %s is accepted", name)
		}
	}
}

func FuzzIntent(f *testing.F) { fuzzFormat(f, intentFormat, sampleIntents()) }

func FuzzDecision(f *testing.F) { fuzzFormat(f, decisionFormat, sampleDecisions()) }
