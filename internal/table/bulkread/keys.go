package bulkread

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/storage"
)

// List holds keys in one buffer.
type List = storage.List

// Range is a scan of keys that is read in steps.
type Range struct {
	Prefix []byte
	// From and To are as for kv.Between. Keys replaces one of them, to move on.
	From, To []byte
	Reverse  bool
	// Candidates says that the caller checks each key against its record: see hook.Door. Keys may
	// then add some that are gone, and leave out expiries.
	Candidates bool
	// Cut is how many bytes of the prefix are left out of each key.
	Cut int
	// Limit is how many keys the next call of Keys adds, unless there are fewer. That sets Ended.
	Limit int

	Keys  List
	Ended bool
}

// options returns the scan options of the next step. d may be nil.
func (rg *Range) options(d door) []kv.ScanOption {
	opts := []kv.ScanOption{kv.KeysOnly(), kv.Between(rg.From, rg.To), kv.Limit(rg.Limit)}
	if rg.Candidates && d != nil {
		opts[0] = d.Candidates()
	}
	if rg.Reverse {
		opts = append(opts, kv.Reverse())
	}
	return opts
}

// moveOn moves a bound behind the keys that a step has added.
func (rg *Range) moveOn(added int) {
	rg.Ended = added < rg.Limit
	if rg.Ended {
		return
	}
	last := slices.Concat(rg.Prefix[:rg.Cut], rg.Keys.At(rg.Keys.Len()-1))
	if rg.Reverse {
		rg.To = last
	} else {
		rg.From = append(last, 0)
	}
}

// Keys reads the next keys of all ranges that have not ended. It asks other nodes for all of them
// together. After an error the ranges are of no use.
//
// For series, see txn.Tx.ScanMany. In a transaction, the first call of a series costs a quarter of
// a scan for each range. Later calls may only continue those ranges, and cost nothing.
func Keys(r kv.Reader, ranges []*Range, series *int) error {
	d := doorOf(r)
	here, _ := d.(direct)
	var others []*Range
	for _, rg := range ranges {
		if rg.Ended {
			continue
		}
		if rg.Limit < 1 || rg.Cut < 0 || rg.Cut > len(rg.Prefix) {
			return fmt.Errorf("%w: the limit or the cut of a range", kv.ErrInvalid)
		}
		if here != nil {
			before := rg.Keys.Len()
			done, err := here.AppendKeys(&rg.Keys, rg.Prefix, rg.options(d), rg.Cut)
			if err != nil {
				return err
			}
			if done {
				rg.moveOn(rg.Keys.Len() - before)
				continue
			}
		}
		others = append(others, rg)
	}
	found, err := scanMany(r, others, series)
	if err != nil {
		return err
	}
	for i, rg := range others {
		for j := range found[i] {
			rg.Keys.Add(found[i][j].Key[rg.Cut:], expiryOf(&found[i][j]))
		}
		rg.moveOn(len(found[i]))
	}
	return nil
}

// scanMany returns the next items of each range.
func scanMany(r kv.Reader, ranges []*Range, series *int) ([][]kv.Item, error) {
	if len(ranges) == 0 {
		return nil, nil
	}
	d := doorOf(r)
	prefixes := make([][]byte, len(ranges))
	opts := make([][]kv.ScanOption, len(ranges))
	for i, rg := range ranges {
		prefixes[i] = rg.Prefix
		opts[i] = rg.options(d)
	}
	// A transaction counts its ranges. Elsewhere, one of them is not worth a goroutine.
	_, isDirect := d.(direct)
	if d != nil && (!isDirect || len(ranges) > 1) {
		return d.ScanMany(prefixes, opts, series)
	}
	found := make([][]kv.Item, len(ranges))
	for i := range ranges {
		for it, err := range r.Scan(prefixes[i], opts[i]...) {
			if err != nil {
				return nil, err
			}
			found[i] = append(found[i], it)
		}
	}
	return found, nil
}

// countedAtOnce is how many keys a count holds at a time, if it has to read them.
const countedAtOnce = 4096

// CountLasting is Count for a range in which no key expires up to some time. It returns false if
// one does, or if the keys cannot be counted where they are stored.
func CountLasting(r kv.Reader, of Range, until time.Time) (count int, can bool, _ error) {
	d, ok := doorOf(r).(direct)
	if !ok {
		return 0, false, nil
	}
	return d.CountLasting(of.Prefix, of.options(nil), until.UnixMilli())
}

// Count returns how many keys a range has, but at most its Limit. 0 means no limit. It ignores
// Candidates, Cut, Keys and Ended. In a transaction it costs a quarter of a scan.
func Count(r kv.Reader, of Range) (count int, _ error) {
	if d := doorOf(r); d != nil {
		if count, can, err := d.Count(of.Prefix, of.options(nil)); can {
			return count, err
		}
	}
	most := of.Limit
	if most <= 0 {
		most = math.MaxInt
	}
	rg := Range{Prefix: of.Prefix, From: of.From, To: of.To, Reverse: of.Reverse,
		Cut: len(of.Prefix)}
	series := 0
	for !rg.Ended && count < most {
		rg.Keys.Reset()
		rg.Limit = min(most-count, countedAtOnce)
		if err := Keys(r, []*Range{&rg}, &series); err != nil {
			return 0, err
		}
		count += rg.Keys.Len()
	}
	return count, nil
}
