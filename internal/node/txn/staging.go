package txn

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/storage/record"
)

// staging turns the records of a prepare into one intent for each slot. It implements
// request.Stager.
type staging struct {
	ledger *ledger
	head   intentHead
	guards bool // the operations are guards
	parts  []stagedIntent
}

type stagedIntent struct {
	place place
	recs  []held
	value []byte
}

func (st *staging) Stage(
	finished []record.Record, sums map[string]int64,
) (intents []record.Record, err error) {
	recs := make([]held, len(finished))
	for i, r := range finished {
		recs[i].Record = r
		if sum, adds := sums[string(r.Key)]; adds {
			value := strconv.AppendInt(nil, sum, 10)
			recs[i] = held{record.Record{Slot: r.Slot, Key: r.Key, Value: value}, request.Adds}
		} else if st.guards {
			recs[i].use = request.Guards
		}
	}
	slices.SortFunc(recs, func(a, b held) int { return cmp.Compare(a.Slot, b.Slot) })
	for st.parts = nil; len(recs) > 0; {
		n := 1
		for n < len(recs) && recs[n].Slot == recs[0].Slot {
			n++
		}
		p, err := st.ledger.free(recs[0].Slot, record.Intent)
		if err != nil {
			return nil, err
		}
		value := encodeIntent(st.head, recs[:n])
		intents = append(intents, record.Record{Slot: p.slot, Key: p.key(), Value: value})
		st.parts, recs = append(st.parts, stagedIntent{p, recs[:n], value}), recs[n:]
	}
	return intents, nil
}

func (st *staging) Decides() bool { return false }

func (st *staging) Staged() {
	for _, p := range st.parts {
		st.ledger.addIntent(p.place, st.head, p.recs, p.value)
	}
}
