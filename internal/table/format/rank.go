package format

import (
	"slices"
	"strconv"
	"strings"

	"github.com/hessonite/kv"
)

// This file has the ranks, which order the declarations of a table by what they say about expiry.
// Each record stores the rank of the declaration that has given it its expiry.

// RankOf returns the rank of a declaration. It is twice the Options.ExpiresVersion, plus one if the
// declaration has Options.Expires.
func RankOf(version int, hasExpires bool) int {
	rank := 2 * max(version, 0)
	if hasExpires {
		rank++
	}
	return rank
}

// VersionOf returns the Options.ExpiresVersion of a rank.
func VersionOf(rank int) int { return rank / 2 }

// HasExpires reports whether the declarations of a rank have Options.Expires.
func HasExpires(rank int) bool { return rank%2 == 1 }

// Ranks is what a table knows about the ranks of its declarations and its records. The schema has
// it for writers, unless the table has only had the rank 0.
type Ranks struct {
	// Had lists the ranks of all accepted starts, sorted. It leaves out those that only read.
	Had []int `json:"had,omitempty"`
	// Unranked is the rank of a record that stores none.
	Unranked int `json:"unranked,omitempty"`
	// Lowest is the lowest rank that a record may have. The pass of any higher rank is due.
	Lowest int `json:"lowest,omitempty"`
	// Raising is the rank to which the pass that is under way will raise Lowest. A write with a
	// lower rank clears it, because the pass may have left that record behind.
	Raising int `json:"raising,omitempty"`
}

// IsZero reports whether nothing is known.
func (r Ranks) IsZero() bool { return len(r.Had) == 0 }

// Has reports whether the table has had a rank.
func (r Ranks) Has(rank int) bool { return slices.Contains(r.Had, rank) }

// Highest returns the highest rank that the table has had, or 0.
func (r Ranks) Highest() int {
	if r.IsZero() {
		return 0
	}
	return slices.Max(r.Had)
}

// With returns the ranks after the table has had some more. It leaves r as it is.
func (r Ranks) With(more ...int) Ranks {
	r.Had = slices.Compact(slices.Sorted(slices.Values(slices.Concat(r.Had, more))))
	return r
}

// OnlyReads reports whether a declaration of a rank may only read and delete. It then lacks
// Options.Expires, and cannot be a rollback, because the table has never had its rank.
func (r Ranks) OnlyReads(rank int) bool {
	return !HasExpires(rank) && r.Highest() > rank && !r.Has(rank)
}

// AddsExpires reports whether a declaration of a rank is the first with Options.Expires at a
// version that the table has had without it.
func (r Ranks) AddsExpires(rank int) bool {
	return HasExpires(rank) && r.Has(rank-1) && !r.Has(rank)
}

// IsDue reports whether records may wait for the pass of a rank.
func (r Ranks) IsDue(rank int) bool { return r.Has(rank) && r.Lowest < rank }

// Of returns the rank of a record.
func (r Ranks) Of(rec *Record) int {
	if rec.HasRank {
		return rec.Rank
	}
	return r.Unranked
}

// admits reports whether a record may have a rank without a change of Lowest or Raising.
func (r Ranks) admits(rank int) bool { return rank >= r.Lowest && rank >= r.Raising }

// EditRanks lets edit change the ranks in the schema. A table that has no schema gets one, unless
// it is partitioned: only Create may decide that.
func (l Layout) EditRanks(tx *kv.Tx, edit func(*Ranks)) error {
	return l.EditSchema(tx, func(s *Schema) {
		if s.Format != 0 || !l.Partitioned {
			edit(&s.Ranks)
		}
	})
}

// AdmitRank makes the passes of all higher ranks due, because a record has this one.
func (l Layout) AdmitRank(tx *kv.Tx, rank int) error {
	return l.EditRanks(tx, func(r *Ranks) {
		if !r.admits(rank) {
			r.Lowest = min(r.Lowest, rank)
			r.Raising = 0
		}
	})
}

// admitRank keeps the schema's ranks true for the next record. Only the first write of a lower rank
// has anything to do.
func (c Change) admitRank(tx *kv.Tx) error {
	ranks := c.Schema.Ranks
	rank := ranks.Of(c.Next)
	keepsRank := c.Old != nil && ranks.Of(c.Old) == rank
	if keepsRank || ranks.admits(rank) {
		return nil
	}
	return c.AdmitRank(tx, rank)
}

// Rank returns the rank of a running program. It has no field of its own in the roster, because a
// process of v0.9 would drop that.
func (p Program) Rank() int {
	version := 0
	if i := slices.IndexFunc(p.Migrations, IsExpires); i >= 0 {
		// IsExpires has checked the digits.
		version, _ = strconv.Atoi(strings.TrimPrefix(p.Migrations[i], ExpiresMigration))
	}
	return RankOf(version, p.Expires != "" && p.Expires != OnlyReads)
}

// Outranks reports whether one of some programs has a higher rank, and has been accepted with it.
func (r Ranks) Outranks(running []Program, rank int) bool {
	return slices.ContainsFunc(running,
		func(p Program) bool { return p.Rank() > rank && r.Has(p.Rank()) })
}
