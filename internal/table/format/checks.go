package format

import (
	"encoding/json"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
)

// This file has what programs note about the checks that nobody has asked for. The status reads it
// too, so it holds no ID and no index key.

// Checks returns the key of the table's Checks.
func (l Layout) Checks() []byte { return []byte(l.Prefix + "b/checks") }

// KeysTurn exists while a process compares the records of its tables with its functions. This table
// is the first of them by name.
func (l Layout) KeysTurn() []byte { return []byte(l.Prefix + "b/keys-turn") }

// Turn is KeysTurn for the slow audit of entries and counters that follows.
func (l Layout) Turn() []byte { return []byte(l.Prefix + "b/turn") }

// Checks says which builds use a table, and what they have found in it.
type Checks struct {
	Builds []Build   `json:"builds"`          // that may be running
	Tried  time.Time `json:"tried,omitzero"`  // when a check has last begun
	Repair Repair    `json:"repair,omitzero"` // the last one
	Undone Undone    `json:"undone,omitzero"` // the last one
}

// Undone tells of a check that has lengthened the expiries which a higher ExpiresVersion had given.
type Undone struct {
	Host    string    `json:"host"`
	At      time.Time `json:"at"`
	Records int       `json:"records"`
}

// Build is an executable, with the indexes and sums that it declares.
type Build struct {
	Program string   `json:"program"`           // a hash of the executable
	Indexes []string `json:"indexes"`           // sorted
	Expires bool     `json:"expires,omitempty"` // it declares Options.Expires
	// Doubted is when there was last a reason to check again, such as the end of another build.
	Doubted time.Time `json:"doubted,omitzero"`
	Checked Outcome   `json:"checked,omitzero"`
	// Audited says that it has also compared the entries, claims and counters with the records.
	Audited bool `json:"audited,omitempty"`
}

// Outcome is how a check has ended. Its times are those of the last comparison of the keys.
type Outcome struct {
	Host  string    `json:"host"`
	Began time.Time `json:"began"`
	Ended time.Time `json:"ended"`

	Waiting    []string `json:"waiting,omitempty"`    // indexes that differ, and were left alone
	Duplicates []string `json:"duplicates,omitempty"` // unique indexes that have one
	Unfit      bool     `json:"unfit,omitempty"`      // there is a record that it cannot index
	Expiries   int      `json:"expiries,omitempty"`   // records that stay longer than they should
	// Expiring counts the records that expire, although the build says that they never do.
	Expiring int `json:"expiring,omitempty"`
	// Wants has, for each of Waiting, a hash of the first wrong record and of its right keys.
	Wants map[string]string `json:"wants,omitempty"`
}

// IsClean reports whether the check has left nothing wrong.
func (o Outcome) IsClean() bool {
	return o.Waiting == nil && o.Duplicates == nil && !o.Unfit && o.Expiries == 0 && o.Expiring == 0
}

// Repair is what one check has repaired. It counts as kvtable.Report does.
type Repair struct {
	Host    string    `json:"host"`
	At      time.Time `json:"at"`
	Indexes []string  `json:"indexes"`
	Records int       `json:"records"`
	Entries int       `json:"entries"`
	Totals  int       `json:"totals"`
}

// Checking is the value of Layout.Checker, unless that is empty.
type Checking struct {
	Host      string `json:"host"`
	Records   int64  `json:"records"` // that it has compared so far
	Repairing bool   `json:"repairing,omitempty"`
}

// DecodeChecks decodes the value of Layout.Checks. One that is garbled counts as none, which only
// costs a check.
func DecodeChecks(value []byte) (c Checks) {
	if json.Unmarshal(value, &c) != nil {
		return Checks{}
	}
	return c
}

// Encode undoes DecodeChecks.
func (c Checks) Encode() []byte {
	value, _ := json.Marshal(c) // it has only numbers, bools, texts and times of the cluster
	return value
}

// Is reports whether two builds are the same.
func (b Build) Is(other Build) bool {
	return b.Program == other.Program && slices.Equal(b.Indexes, other.Indexes)
}

// Declares reports whether the build has an index or a sum.
func (b Build) Declares(index string) bool { return slices.Contains(b.Indexes, index) }

// Use tells whether a table was prepared on a node. Looking for tables makes a store
// in memory build its key index, so the status looks only if it has a reason.
type Use struct{ atomic.Bool }

// UseOf returns the Use of a node.
func UseOf(n *kv.Node) *Use { return hook.Attached[Use](n) }
