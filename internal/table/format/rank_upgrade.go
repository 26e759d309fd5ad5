package format

import (
	"encoding/json"
	"slices"

	"github.com/hessonite/kv"
)

// This file derives the ranks of a table that earlier releases have stored. It never looks at the
// declaration of the process that asks, because that may be a tool.

// upgradeSample is how many records at each end of a table tell whether it has had expiries.
const upgradeSample = 1000

// DeriveRanks returns the ranks of a table whose last accepted start has stored none. stored has
// those of the schema. The result is zero for a new table.
func (l Layout) DeriveRanks(r kv.Reader, a Accepted, stored Ranks, running Roster) (Ranks, error) {
	ranks := stored
	if stored.IsZero() {
		ranks = ranks.With(ranksOfWriters(a, running)...)
	}
	wasStartedByV09 := slices.ContainsFunc(a.Executables,
		func(e Executable) bool { return !e.At.IsZero() })
	var err error
	switch {
	case a.Expiry.Declared || a.Expiry.Programs != nil:
		ranks = ranks.With(a.Expiry.ranks()...)
		ranks.Unranked, err = l.lastAppliedRank(r, a.Expiry)
	case !stored.IsZero():
	case wasStartedByV09: // it would have noted an Options.Expires
		ranks = ranks.With(0)
	default:
		ranks, err = l.withRanksOfRecords(r, ranks)
	}
	return ranks, err
}

// ranksOfWriters returns the ranks of the writers in a roster, which must be able to restart. Of
// v0.8's programs it only counts those with Options.Expires, because any other may be a tool.
func ranksOfWriters(a Accepted, running Roster) (ranks []int) {
	for _, p := range running.Programs {
		if p.Expires == OnlyReads {
			continue
		}
		hasHashOfV08 := p.Expires != "" && p.Expires != DeclaresExpires
		started := a.Find(p.Executable)
		if hasHashOfV08 || (started != nil && !started.At.IsZero()) {
			ranks = append(ranks, p.Rank())
		}
	}
	return ranks
}

// ranks returns those under which v0.9 would let a build write.
func (e Expiry) ranks() []int {
	ranks := []int{RankOf(e.LastVersion, e.Declared)}
	if !e.Declared { // programs without Options.Expires may write
		ranks = append(ranks, 0)
	}
	if !e.Declared && e.Version == 0 { // only this rank can have caused the entry
		ranks = append(ranks, 1)
	}
	if e.Version > e.LastVersion { // nothing says whether that version has had Options.Expires
		ranks = append(ranks, RankOf(e.Version, false), RankOf(e.Version, true))
	}
	return ranks
}

// lastAppliedRank returns the rank of the records that v0.9 has written. While its Expires.N is
// due, that is the highest rank of the version before. After a rollback nothing is due, because
// v0.9 would shorten nothing either.
func (l Layout) lastAppliedRank(r kv.Reader, e Expiry) (int, error) {
	last := RankOf(e.LastVersion, e.Declared)
	if e.LastVersion <= 0 || e.LastVersion < e.Version {
		return last, nil
	}
	items, err := r.GetMany([][]byte{l.DoneMigrations()})
	if err != nil {
		return 0, err
	}
	type entry struct {
		Name     string `json:"name"`
		Outdated bool   `json:"outdated"`
	}
	var done []entry
	_ = json.Unmarshal(items[0].Value, &done) // if the list is missing or garbled, the pass is due
	if slices.Contains(done, entry{Name: ExpiresName(last)}) {
		return last, nil
	}
	return RankOf(e.LastVersion-1, true), nil
}

// withRanksOfRecords adds the ranks of the records at both ends of the table. If one of them
// expires, the records without a rank have got their times from an Options.Expires.
func (l Layout) withRanksOfRecords(r kv.Reader, ranks Ranks) (Ranks, error) {
	hadExpires := ranks.Has(1)
	hasUnranked := false
	for _, order := range [][]kv.ScanOption{nil, {kv.Reverse()}} {
		read := 0
		for it, err := range r.Scan([]byte(l.Records()), append(order, kv.Limit(upgradeSample))...) {
			if err != nil {
				return Ranks{}, err
			}
			read++
			rec, err := l.Decode(it)
			if err != nil { // the start's own sample reports it
				continue
			}
			hadExpires = hadExpires || !rec.Expires.IsZero()
			hasUnranked = hasUnranked || !rec.HasRank
			if rec.HasRank && !ranks.Has(rec.Rank) {
				ranks = ranks.With(rec.Rank)
			}
		}
		if read < upgradeSample { // that was the whole table
			break
		}
	}
	if hasUnranked {
		ranks = ranks.With(RankOf(0, hadExpires))
	}
	if !ranks.IsZero() {
		ranks.Unranked = ranks.Had[0]
	}
	return ranks, nil
}
