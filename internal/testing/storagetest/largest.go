package storagetest

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// Transaction holds the log entries of a transaction across groups, in the group of its home slot.
type Transaction struct {
	Name    string
	Batch   []record.Record // the writes; each has a new key
	Prepare []record.Record // an intent for each slot
	Commit  []record.Record // the writes, the tombstones of the intents, a receipt and a decision
}

// LargestTransactions returns transactions whose writes are at the limits of a batch. Long keys
// take the most of a transaction of Badger, because the key index has them too. Long values make
// the largest log entries, and in one slot the largest intent.
func LargestTransactions() []Transaction {
	all := []Transaction{largest("long keys", "", 128, 0)}
	if testkit.BySize(false, true, true) {
		all = append(all, largest("long values", "", 96, 4<<10+1),
			largest("one slot", "{one}", 96, 4<<10+1))
	}
	return all
}

// largest returns a transaction of 8,192 writes. Without a tag, each has a slot of its own.
func largest(name, tag string, keySize, valueSize int) Transaction {
	const writes, intentHeader, decisionSize = 8192, 48, 32 << 10
	x := Transaction{Name: name}
	value := bytes.Repeat([]byte{'v'}, valueSize)
	places := map[cluster.Slot]int{} // in Prepare
	for i := 0; len(x.Batch) < writes; i++ {
		key := fmt.Appendf(nil, "%s%0*d", tag, keySize-len(tag), i)
		r := record.Record{Slot: cluster.KeySlot(key), Key: key, Value: value, ExpiresAt: 1 << 50}
		at, taken := places[r.Slot]
		if taken && tag == "" {
			continue
		}
		if !taken {
			at, places[r.Slot] = len(x.Prepare), len(x.Prepare)
			x.Prepare = append(x.Prepare,
				txnRecord(r.Slot, record.Intent, 0, string(make([]byte, intentHeader))))
		}
		x.Batch = append(x.Batch, r)
		x.Prepare[at].Value = record.Append(x.Prepare[at].Value, &r)
	}
	x.Commit = append(x.Commit, x.Batch...)
	for _, r := range x.Prepare {
		x.Commit = append(x.Commit, tombstoneOf(r))
	}
	// The receipt is just too short for Badger's value log, where it would count less.
	home := x.Batch[0].Slot
	receipt := record.ReceiptKey(home, record.ReceiptID{}.At(1<<46))
	x.Commit = append(x.Commit, record.Record{Slot: home, Key: receipt, Value: make([]byte, 1000)},
		txnRecord(home, record.Decision, 0, string(make([]byte, decisionSize))))
	return x
}

// RunLargestTransactions applies the largest transactions, as a primary and as a replica do, and
// brings them by syncs. The engine must have the sizes that users get.
func RunLargestTransactions(t *testing.T, open Factory) {
	for _, x := range LargestTransactions() {
		t.Run(x.Name, func(t *testing.T) {
			src := primary(t, open(t, 0))
			rep, s := primary(t, open(t, 0)), newSyncer(t, src, open(t, 0))
			rep.write(set(keyspace[0], "only even LSNs are applied as on a primary"))
			for _, n := range []*node{src, rep} {
				n.write(set(keyspace[0], "an engine may commit this with what follows"))
				n.write(x.Prepare...)
				wantCounts(t, n.e, 1, len(x.Prepare))
			}
			copyAll(t, src, s.dst)
			wantCounts(t, s.dst, 1, len(x.Prepare))
			for _, n := range []*node{src, rep} {
				n.write(set(keyspace[0], "again"))
				n.write(x.Commit...)
			}
			s.stage(allKinds(storage.StageLog))
			s.replay(src.lsn)
			s.install()
			for _, e := range []storage.Engine{src.e, rep.e, s.dst} {
				wantCounts(t, e, 1+len(x.Batch), 1)
			}
			checkKeyOrder(t, rep.e, rep.at(rep.lsn))
		})
	}
}

func wantCounts(t *testing.T, e storage.Engine, entries, txnKeys int) {
	t.Helper()
	if err := flush(t, e); err != nil {
		t.Fatal(err)
	}
	if s, keys := e.Stats(), listed(t, e); s.Entries != int64(entries) || len(keys) != txnKeys {
		t.Fatalf("%d entries and %d keys of transactions, want %d and %d",
			s.Entries, len(keys), entries, txnKeys)
	}
}
