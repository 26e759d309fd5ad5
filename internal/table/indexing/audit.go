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

// This file finds out whether a table needs a repair. It reads each key once, and looks up none.

// MaxSuspects is how many records of one index are repaired by their IDs. If there are more, the
// repair passes all records.
const MaxSuspects = 10_000

// Suspects are records that may need a repair.
type Suspects []table.Key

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
	Role    table.ExpiryRole // of the build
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
	return x.WrongEntries && !x.Sum || x.WrongClaims && x.stored.Unique
}

// Run compares the table as it was at one moment.
func (a *Audit) Run(ctx context.Context, p steps.Pace) error {
	err := foldAtOneMoment(ctx, a.N, a.Table, "Check", p, a.Unasked, a)
	if errors.Is(err, errManyWrites) {
		return a.ExamineAll(ctx, p)
	} else if err == nil {
		a.Conclude()
	}
	return err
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

func (a *Audit) Begin(tx *kv.ReadTx) (bases []string, _ error) {
	s, err := a.Table.ReadSchema(tx, a.Table.Keys.AnySchema())
	if err != nil {
		return nil, err
	}
	return a.reset(s), nil
}

func (a *Audit) reset(s format.Schema) (bases []string) {
	t, now := a.Table, a.N.Now()
	a.Records.Store(0)
	a.Indexes, a.Unreadable, a.last, a.Expiries = nil, nil, nil, ExpiryTally{}
	a.recordBase, a.value = []byte(t.Keys.Records()), t.NewValue()
	for _, x := range t.Indexes {
		found := &IndexAudit{Index: x, entries: newLedger(now), claims: newLedger(now),
			entryBase: []byte(t.Keys.Entries(x.Name)), claimBase: []byte(t.Keys.Claims(x.Name))}
		if stored := s.Named(x.Name); stored.Kept() && x.IsKindOf(stored) {
			found.stored = stored
		}
		if x.Sum {
			found.entryBase = []byte(t.Keys.Counters(x.Name))
		} else {
			bases = append(bases, string(found.claimBase))
		}
		a.Indexes, bases = append(a.Indexes, found), append(bases, string(found.entryBase))
	}
	bases = append(bases, t.Keys.Records())
	slices.Sort(bases)
	return bases
}

func (a *Audit) Add(it kv.Item, sign int64) error {
	if bytes.HasPrefix(it.Key, a.recordBase) {
		return a.addRecord(it, sign)
	}
	for _, x := range a.Indexes {
		switch isEntry := bytes.HasPrefix(it.Key, x.entryBase); {
		case isEntry && x.Sum:
			a.addCounter(x, it, sign)
		case isEntry:
			x.entries.add(a.join(it.Key, it.Value), -sign, before(it, format.EntriesOutlive))
		case bytes.HasPrefix(it.Key, x.claimBase):
			x.claims.add(a.join(it.Key, it.Value), -sign, before(it, format.ClaimsOutlive))
		}
	}
	return nil
}

// before returns the expiry of the record that a key outlives by some time.
func before(it kv.Item, outlives time.Duration) time.Time {
	if it.ExpiresAt.IsZero() {
		return time.Time{}
	}
	return it.ExpiresAt.Add(-outlives)
}

// join returns a key with its value, in a buffer that the next call overwrites.
func (a *Audit) join(key, value []byte) []byte {
	a.buffer = append(append(append(a.buffer[:0], key...), 0), value...)
	return a.buffer
}

func (a *Audit) addCounter(x *IndexAudit, it kv.Item, sign int64) {
	value, isNumber := table.ParseCounter(it)
	x.WrongEntries = x.WrongEntries || !isNumber
	x.hasZero = x.hasZero || value == 0
	x.entries.add(it.Key, -sign*value, time.Time{})
}

// addRecord counts the entries, claims and amounts that a record lists.
func (a *Audit) addRecord(it kv.Item, sign int64) error {
	l := a.Table.Keys
	rec, err := a.Table.Parse(it)
	if err != nil {
		return err
	}
	a.Records.Add(sign)
	for _, x := range a.Indexes {
		in := rec.In(x.stored.Number)
		if in == nil {
			continue
		} else if x.Sum {
			for key, amount := range in.Amounts {
				countKey, amountKey := l.CounterPair(x.Name, key)
				x.entries.add(countKey, sign, time.Time{})
				x.entries.add(amountKey, sign*amount, time.Time{})
			}
			continue
		}
		for _, key := range in.Keys {
			x.entries.add(a.join(l.Entry(x.Name, key, rec.ID), nil), sign, rec.Expires)
			if in.Claimed {
				x.claims.add(a.join(l.Claim(x.Name, key), []byte(rec.ID)), sign, rec.Expires)
			}
		}
	}
	// A record that comes again has been written since. Decoding those would slow down their writers.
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
	if rec.Version > t.Options.Version {
		if a.Role == table.RoleRolledBack && t.DecodeInto(a.value, rec) == nil {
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
		in := rec.In(x.stored.Number)
		if !x.stored.Kept() {
			continue
		}
		a.keys = x.KeysIn(a.keys, a.value)
		if in == nil || !in.Marked && !x.MayList(in.Keys, a.keys) {
			if !x.OtherKeys {
				x.Wants = format.HashOf(rec.ID, format.HashOf(a.keys...))
			}
			x.OtherKeys = true
			x.Suspects.add(rec.ID)
		} else if !a.Unasked && (in.Marked || in.Claimed != x.stored.Unique ||
			len(in.Keys) != len(a.keys)) { // the words of a long text may have room by now
			x.Suspects.add(rec.ID)
		}
	}
	return nil
}
