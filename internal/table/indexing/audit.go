package indexing

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/steps"
)

// This file finds out whether a table needs a repair. An audit reads each record, entry, claim and
// counter once, all as of one moment (moving_snapshot.go), and looks up none.
//
// For each index it adds up a hash of each key that the records list, and subtracts those of the
// stored keys (ledger.go). The hash of a counter's key counts as often as its value says. It also
// decodes each record, and compares its listings with its value. A sound table needs no more, and
// little memory.

// MaxSuspects is how many records of one index are repaired by their IDs. If there are more, the
// repair passes all records.
const MaxSuspects = 10_000

// Suspects are records that may need a repair.
type Suspects []table.Key

// add keeps at most one ID more than MaxSuspects, which shows that there are too many.
func (s *Suspects) add(id string) {
	if len(*s) <= MaxSuspects {
		*s = append(*s, table.Key{Text: id})
	}
}

// Audit is the fold of a table's records, entries, claims and counters.
type Audit struct {
	Table *table.Table
	N     *kv.Node
	// Unasked says that nobody waits for it. It leaves alone what is untidy but not wrong.
	Unasked bool
	Records atomic.Int64

	Indexes    []*IndexAudit
	Unreadable Suspects // they cannot be decoded, have another ID, or cause a panic
	Expiries   ExpiryTally

	recordBase []byte
	last       []byte // the key of the last record whose value was examined
	value      any
	keys       []string
	buffer     []byte
}

// IndexAudit is what an audit has found in one index or sum. Each difference is only a suspicion.
type IndexAudit struct {
	*table.Index
	stored format.Index // the zero value if writers do not keep it as it is declared

	Suspects     Suspects
	Wants        string // a hash of the first record with other keys, and of those
	OtherKeys    bool   // a record lists other keys than its value has
	WrongEntries bool   // or counters: they are not what the records list
	WrongClaims  bool
	hasZero      bool // a counter may count nothing

	entryBase, claimBase []byte
	entries, claims      ledger
}

// IsWrong reports whether a query or a write may go wrong because of the index.
func (x *IndexAudit) IsWrong() bool { return x.OtherKeys || x.WrongEntries || x.lacksKeys() }

// lacksKeys reports whether any record may lack an entry or a claim.
func (x *IndexAudit) lacksKeys() bool {
	return (x.WrongEntries && !x.Sum) || (x.WrongClaims && x.stored.Unique)
}

// Run compares the table as it was at one moment. An unasked audit falls back on ExamineAll if a
// snapshot would slow down the writers.
func (a *Audit) Run(ctx context.Context, p steps.Pace) error {
	err := foldAtOneMoment(ctx, a.N, a.Table, "Check", p, a.Unasked, a)
	if errors.Is(err, errManyWrites) {
		return a.ExamineAll(ctx, p)
	}
	if err != nil {
		return err
	}
	a.Conclude()
	return nil
}

// ExamineAll only compares each record's listings with its value, which needs no snapshot. That
// finds all that a changed function can cause.
func (a *Audit) ExamineAll(ctx context.Context, p steps.Pace) error {
	s, err := steps.CurrentSchema(ctx, a.N, a.Table, table.Key{})
	if err != nil {
		return err
	}
	a.reset(s)
	return steps.ScanRecords(ctx, a.N, a.Table, "Check", p, func(rec *format.Record) error {
		a.Records.Add(1)
		if a.examine(rec) != nil {
			a.Unreadable.add(rec.ID)
		}
		return nil
	})
}

// Conclude reads from the ledgers which indexes have wrong entries or claims. The audit must have
// been given all keys.
func (a *Audit) Conclude() {
	// The groups let a record expire by their own ideas of the time.
	by := a.N.Now().Add(format.EntriesOutlive)
	for _, x := range a.Indexes {
		x.WrongEntries = x.WrongEntries || x.entries.differs(by)
		x.WrongClaims = x.claims.differs(by)
	}
}

// SuspectAll stands in for a run that has found no snapshot.
func (a *Audit) SuspectAll() {
	a.Indexes = nil
	for _, x := range a.Table.Indexes {
		a.Indexes = append(a.Indexes, &IndexAudit{Index: x, WrongEntries: true, WrongClaims: true})
	}
	a.Unreadable = make(Suspects, MaxSuspects+1)
}

// Begin implements Fold.
func (a *Audit) Begin(tx *kv.ReadTx) (bases []string, _ error) {
	s, err := a.Table.ReadSchema(tx, a.Table.Keys.AnySchema())
	if err != nil {
		return nil, err
	}
	return a.reset(s), nil
}

// reset forgets what the audit has found, and returns the prefixes of the keys that it reads.
func (a *Audit) reset(s format.Schema) (bases []string) {
	t := a.Table
	now := a.N.Now()
	a.Records.Store(0)
	a.Indexes = nil
	a.Unreadable = nil
	a.Expiries = ExpiryTally{Ranks: s.Ranks}
	a.last = nil
	a.recordBase = []byte(t.Keys.Records())
	a.value = t.NewValue()
	for _, x := range t.Indexes {
		found := &IndexAudit{
			Index:     x,
			entryBase: []byte(t.Keys.Entries(x.Name)),
			claimBase: []byte(t.Keys.Claims(x.Name)),
			entries:   newLedger(now),
			claims:    newLedger(now),
		}
		stored := s.Named(x.Name)
		if stored.Kept() && x.IsKindOf(stored) {
			found.stored = stored
		}
		if x.Sum {
			found.entryBase = []byte(t.Keys.Counters(x.Name))
		} else {
			bases = append(bases, string(found.claimBase))
		}
		bases = append(bases, string(found.entryBase))
		a.Indexes = append(a.Indexes, found)
	}
	bases = append(bases, t.Keys.Records())
	slices.Sort(bases)
	return bases
}

// Add implements Fold.
func (a *Audit) Add(it kv.Item, sign int64) error {
	if bytes.HasPrefix(it.Key, a.recordBase) {
		return a.addRecord(it, sign)
	}
	for _, x := range a.Indexes {
		isEntry := bytes.HasPrefix(it.Key, x.entryBase)
		switch {
		case isEntry && x.Sum:
			a.addCounter(x, it, sign)
		case isEntry:
			x.entries.add(a.join(it.Key, it.Value), -sign, recordExpiry(it, format.EntriesOutlive))
		case bytes.HasPrefix(it.Key, x.claimBase):
			x.claims.add(a.join(it.Key, it.Value), -sign, recordExpiry(it, format.ClaimsOutlive))
		}
	}
	return nil
}

// recordExpiry returns the expiry of the record that an entry or a claim outlives by some time.
func recordExpiry(it kv.Item, outlives time.Duration) time.Time {
	if it.ExpiresAt.IsZero() {
		return time.Time{}
	}
	return it.ExpiresAt.Add(-outlives)
}

// join returns a key with its value, in a buffer that the next call overwrites.
func (a *Audit) join(key, value []byte) []byte {
	a.buffer = append(a.buffer[:0], key...)
	a.buffer = append(a.buffer, 0)
	a.buffer = append(a.buffer, value...)
	return a.buffer
}

// addCounter subtracts a stored counter from what the records list.
func (a *Audit) addCounter(x *IndexAudit, it kv.Item, sign int64) {
	value, isNumber := table.ParseCounter(it)
	x.WrongEntries = x.WrongEntries || !isNumber
	x.hasZero = x.hasZero || value == 0
	x.entries.add(it.Key, -sign*value, time.Time{})
}

// addRecord counts the entries, claims and amounts that a record lists.
func (a *Audit) addRecord(it kv.Item, sign int64) error {
	layout := a.Table.Keys
	rec, err := a.Table.Parse(it)
	if err != nil {
		return err
	}
	a.Records.Add(sign)
	for _, x := range a.Indexes {
		in := rec.In(x.stored.Number)
		if in == nil {
			continue
		}
		if x.Sum {
			for key, amount := range in.Amounts {
				countKey, amountKey := layout.CounterPair(x.Name, key)
				x.entries.add(countKey, sign, time.Time{})
				x.entries.add(amountKey, sign*amount, time.Time{})
			}
			continue
		}
		for _, key := range in.Keys {
			x.entries.add(a.join(layout.Entry(x.Name, key, rec.ID), nil), sign, rec.Expires)
			if in.Claimed {
				x.claims.add(a.join(layout.Claim(x.Name, key), []byte(rec.ID)), sign, rec.Expires)
			}
		}
	}
	// A record that comes again has been written since. Decoding those would slow down their
	// writers.
	if bytes.Compare(it.Key, a.last) > 0 {
		a.last = append(a.last[:0], it.Key...)
		if a.examine(rec) != nil {
			a.Unreadable.add(rec.ID)
		}
	}
	return nil
}

// examine compares the expiry and the listings of a record with its value. It fails if it cannot.
func (a *Audit) examine(rec *format.Record) (err error) {
	t := a.Table
	defer t.RecoverForRecord(rec, &err)
	a.Expiries.NoteRank(rec)
	if rec.Version > t.Options.Version {
		// After a rollback, nobody else would save a newer record that expires too early.
		if !rec.Expires.IsZero() && t.DecodeInto(a.value, rec) == nil {
			a.Expiries.Add(t, a.N, rec, a.value)
		}
		return nil
	}
	if err := t.DecodeInto(a.value, rec); err != nil {
		return err
	}
	a.Expiries.Add(t, a.N, rec, a.value)
	if err := t.CheckID(rec, a.value); err != nil {
		return err
	}
	for _, x := range a.Indexes {
		if !x.stored.Kept() {
			continue
		}
		in := rec.In(x.stored.Number)
		a.keys = x.KeysIn(a.keys, a.value)
		hasOtherKeys := in == nil || (!in.Marked && !x.MayList(in.Keys, a.keys))
		if hasOtherKeys {
			if !x.OtherKeys {
				x.Wants = format.HashOf(rec.ID, format.HashOf(a.keys...))
			}
			x.OtherKeys = true
			x.Suspects.add(rec.ID)
			continue
		}
		// The numbers of keys differ for a long text, whose words may have room by now.
		isUntidy := in.Marked || in.Claimed != x.stored.Unique || len(in.Keys) != len(a.keys)
		if isUntidy && !a.Unasked {
			x.Suspects.add(rec.ID)
		}
	}
	return nil
}
