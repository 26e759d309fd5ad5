package txn

import (
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/storage/record"
)

var (
	sampleHead  = intentHead{sampleTxn, sampleRun, sampleSlot}
	samplePlace = place{sampleSlot, record.Decision, 2}
)

type decodedIntent struct {
	intentHead
	recs []held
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
	recs := owned(
		record.Record{Slot: sampleSlot, Key: sampleKey, Value: []byte("value"), ExpiresAt: 1 << 40},
		record.Record{Slot: sampleSlot, Key: []byte("{g}sum"), Value: []byte("-2"),
			Evictable: true},
		record.Record{Slot: sampleSlot, Key: []byte("{g}gone"), Tombstone: true},
	)
	return []sample{{"intent", decodedIntent{sampleHead, recs}, encodeIntent(sampleHead, recs)}}
}

func owned(recs ...record.Record) (list []held) {
	for _, r := range recs {
		list = append(list, held{Record: r})
	}
	return list
}

func sampleSharedIntents() (list []sample) {
	add := func(name string, recs ...held) {
		list = append(list,
			sample{name, decodedIntent{sampleHead, recs}, encodeIntent(sampleHead, recs)})
	}
	add("addition",
		held{Record: record.Record{Slot: sampleSlot, Key: sampleKey, Value: []byte("v")}},
		held{record.Record{Slot: sampleSlot, Key: []byte("{g}sum"), Value: []byte("-2")},
			request.Adds})
	add("guard",
		held{record.Record{Slot: sampleSlot, Key: sampleKey, Tombstone: true}, request.Guards})
	return list
}

func sampleDecisions() []sample {
	d := &decision{place: samplePlace, intentHead: sampleHead, slots: []cluster.Slot{1, sampleSlot}}
	return []sample{{"decision", d, d.record().Value}}
}

// These are stored, so every later release has to read them.
func TestGoldenRecords(t *testing.T) {
	checkGolden(t, "testdata/format1-intent.txt", intentFormat, sampleIntents())
	checkGolden(t, "testdata/format2-intent.txt", intentFormat, sampleSharedIntents())
	checkGolden(t, "testdata/format1-decision.txt", decisionFormat, sampleDecisions())
}

func TestForeignRecordsAreRefused(t *testing.T) {
	later := func(s []sample) []byte { return append([]byte{s[0].code[0] + 1}, s[0].code[1:]...) }
	if _, _, err := decisionFormat(later(sampleDecisions())); err == nil {
		t.Error("a decision of a later format is accepted")
	}
	for name, b := range map[string][]byte{
		"a later format": later(sampleSharedIntents()),
		"another slot":   encodeIntent(sampleHead, owned(record.Record{Slot: 1, Key: sampleKey})),
		"a hidden key": encodeIntent(sampleHead,
			owned(record.Record{Slot: sampleSlot, Key: samplePlace.key()})),
	} {
		if _, _, err := intentFormat(b); err == nil {
			t.Errorf("an intent with %s is accepted", name)
		}
	}
}

func FuzzIntent(f *testing.F) {
	fuzzFormat(f, intentFormat, append(sampleIntents(), sampleSharedIntents()...))
}

func FuzzDecision(f *testing.F) { fuzzFormat(f, decisionFormat, sampleDecisions()) }
