package format

import (
	"bytes"
	"encoding/json"
	"slices"
	"time"
)

// This file has the list of the programs that are running on a table.

// Roster returns the key of the table's Roster.
func (l Layout) Roster() []byte { return []byte(l.Prefix + "p") }

// IsNote reports whether a key is about the programs that use the table, and not about its data.
func (l Layout) IsNote(key []byte) bool {
	notes := [][]byte{l.Types(), l.Accepted(), l.CursorSecret(), l.Roster(), l.Checks(),
		l.Turn(), l.KeysTurn(), l.Orphans(), l.Questions(), l.ExpiryPass()}
	return slices.ContainsFunc(notes, func(note []byte) bool { return bytes.Equal(note, key) })
}

// Roster says which programs are running or starting, and has the decisions that depend on that. It
// is one key, so that a transaction which relies on it conflicts with each arrival.
type Roster struct {
	Programs []Program `json:"programs,omitempty"`

	// Trials names the indexes whose uniqueness is new, and the new sums, until a start that
	// declares them is accepted.
	Trials []string `json:"trials,omitempty"`
	// Drafts has the indexes that no accepted start has declared yet. The value stands for the
	// function that has built each.
	Drafts map[string]string `json:"drafts,omitempty"`

	// Sampled names the builds that have passed a full sample since a build last started for the
	// first time, or repaired an index. v0.9 drops it, which only costs another sample.
	Sampled []string `json:"sampled,omitempty"`

	// Behind names the migration that those of this table wait for, as TABLE/NAME.
	Behind string `json:"behind,omitempty"`

	Tidied time.Time `json:"tidied,omitzero"` // when the empty counters of sums were last removed
}

// Program is a declaration of the table in one executable.
type Program struct {
	Executable string   `json:"executable"`          // its hash
	Indexes    []string `json:"indexes,omitempty"`   // with the sums; sorted
	Restricts  []string `json:"restricts,omitempty"` // those of them that are unique, or sums
	// Expires is DeclaresExpires, OnlyReads or empty. v0.8 has a hash of the function's results.
	Expires string `json:"expires,omitempty"`
	// Migrations has those that it runs, in their order. Allows has those that it requires or
	// allows, sorted.
	Migrations []string `json:"migrations,omitempty"`
	Allows     []string `json:"allows,omitempty"`
	// Requires has those of Allows that it requires, from feature level 12 on.
	Requires []string `json:"requires,omitempty"`
	// Nodes has the IDs of those that run it. An empty one stands for any number of others.
	Nodes []string `json:"nodes"`
	// Seen is renewed only while there are several programs.
	Seen time.Time `json:"seen"`
}

// The values of Program.Expires.
const (
	DeclaresExpires = "declared"
	OnlyReads       = "reads" // it lacks the table's Options.Expires, and so writes no record
)

// Is reports whether two programs are the same, wherever they run.
func (p Program) Is(other Program) bool {
	return p.Build().Is(other.Build()) && slices.Equal(p.Restricts, other.Restricts) &&
		p.Expires == other.Expires && slices.Equal(p.Migrations, other.Migrations) &&
		slices.Equal(p.Allows, other.Allows) && slices.Equal(p.Requires, other.Requires)
}

// ExpiresMigration and a number name the migration that applies an Options.ExpiresVersion.
const ExpiresMigration = "Expires."

// Knows reports whether a migration may run beside the program.
func (p Program) Knows(migration string) bool {
	return slices.Contains(p.Migrations, migration) || slices.Contains(p.Allows, migration)
}

// Build returns the program as Checks lists it.
func (p Program) Build() Build {
	expires := p.Expires != "" && p.Expires != OnlyReads
	return Build{Program: p.Executable, Indexes: p.Indexes, Expires: expires}
}

// DecodeRoster decodes the value of Layout.Roster. One that is garbled counts as none, and the
// running programs enter themselves again.
func DecodeRoster(value []byte) (r Roster) {
	if json.Unmarshal(value, &r) != nil {
		return Roster{}
	}
	return r
}

// Encode undoes DecodeRoster.
func (r Roster) Encode() []byte {
	value, _ := json.Marshal(r) // it has only numbers, texts and times of the cluster
	return value
}
