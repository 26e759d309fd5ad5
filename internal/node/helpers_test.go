package node

import (
	"bytes"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/record"
)

const testEpoch = 3

// rec is a record of a key with a value of size bytes that depends on the key.
func rec(key string, size int) record.Record {
	return record.Record{Slot: cluster.KeySlot([]byte(key)), Key: []byte(key),
		Value: bytes.Repeat([]byte{key[len(key)-1]}, size)}
}

func mustAppend(t testing.TB, r *replog.Log, recs ...record.Record) cluster.LSN {
	t.Helper()
	lsn, err := r.Append(testEpoch, recs)
	if err != nil {
		t.Fatal(err)
	}
	return lsn
}

func openRing(limit int64, end, first cluster.LSN) *replog.Log {
	r := replog.New(limit, end, false)
	r.OpenGate(testEpoch, first)
	return r
}
