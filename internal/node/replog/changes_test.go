package replog

import (
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/record"
)

func TestLastChange(t *testing.T) {
	log := New(64<<10, 0, false)
	log.OpenGate(1, 1)
	for lsn := 1; lsn <= 100; lsn++ {
		recs := []record.Record{{Key: []byte("other"), Value: make([]byte, 1<<10)}}
		if lsn == 5 || lsn == 80 || lsn == 90 {
			recs = append(recs, record.Record{Key: []byte("k"), Tombstone: true})
		}
		if _, err := log.Append(1, recs); err != nil {
			t.Fatal(err)
		}
	}
	floor, _ := log.Bounds()
	if floor < 5 || floor > 70 {
		t.Fatalf("the log reaches back to %d", floor)
	}
	for _, c := range []struct{ after, last, want cluster.LSN }{
		{70, 100, 90}, {70, 90, 90}, {70, 89, 80}, {80, 89, 0}, {90, 100, 0},
		{0, 100, 90}, {0, 79, floor}, // what was dropped may have been a change
	} {
		got := log.LastChange(c.after, c.last,
			func(_ cluster.Slot, key []byte) bool { return string(key) == "k" })
		if got != c.want {
			t.Errorf("above %d and up to %d: got %d, want %d", c.after, c.last, got, c.want)
		}
	}
}
