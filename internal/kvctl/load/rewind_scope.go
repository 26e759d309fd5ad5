package load

import (
	"bytes"
	"flag"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/kvctl/data"
	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/keypart"
)

// scope has the flags that say what a rewind brings back.
type scope struct {
	data.Notation
	data.Tenancy
	prefixArgs []string

	asked []admin.KeyPrefix // by -prefix
	data  admin.Query       // what the flags select
	lanes []rawqueue.Lane   // of the tenants
	tags  []admin.KeyPrefix // of plain keys that may be the tenants'
	query admin.Query       // the data, the tagged keys, and the schedules in the lanes
	jobs  admin.Query       // those in the lanes that have not finished, and all dead ones
	slots cluster.SlotSet   // that the backup has
	named []*selector
}

// selector is one -tenant, -table or -prefix, and what a plan has found of it.
type selector struct {
	flag           string
	keys           admin.Query // of these, it selects those that the scope does
	lanes          []rawqueue.Lane
	found, deletes bool
}

// note takes in whether the backup has one of the selector's keys, and whether the plan deletes it.
func (s *selector) note(found, deletes bool) {
	s.found = s.found || found
	s.deletes = s.deletes || deletes
}

// name adds the selector of one flag.
func (s *scope) name(flag, arg string, prefixes ...admin.KeyPrefix) *selector {
	named := &selector{flag: flag + " " + admin.Quote(arg), keys: admin.Query{Prefixes: prefixes}}
	s.named = append(s.named, named)
	return named
}

func (s *scope) define(f *flag.FlagSet) {
	s.Notation.Define(f)
	s.Tenancy.Define(f, "the records whose ID has `PART` as its first part",
		"the table `NAME`; with -tenant, only look there")
	f.Func("prefix", "the keys that begin with `PREFIX`", console.AppendTo(&s.prefixArgs))
}

// load checks the flags, and derives the queries from them.
func (s *scope) load() error {
	if !s.Given() && s.prefixArgs == nil {
		return console.Usagef("give -tenant, -table or -prefix")
	}
	if err := s.Tenancy.Load(s.Notation); err != nil {
		return err
	}
	for _, arg := range s.prefixArgs {
		prefixes, err := s.Prefixes([]string{arg})
		if err != nil {
			return err
		}
		s.asked = append(s.asked, prefixes...)
		s.name("-prefix", arg, prefixes...)
	}
	for _, t := range s.Tenants {
		named := s.name("-tenant", t.Arg, t.Records.Prefixes...)
		s.tags = append(s.tags, []byte("{"+t.Text+"}"))
		for _, part := range t.Parts {
			s.tags = append(s.tags, []byte(keypart.Tag(part)))
			named.lanes = append(named.lanes, rawqueue.Lane(keypart.Tag(part)))
		}
		s.lanes = append(s.lanes, named.lanes...)
	}
	for _, name := range s.Tables {
		s.name("-table", name, data.RecordsOf(name, ""))
	}
	s.data.Prefixes = s.asked
	if s.Given() {
		s.data.Prefixes = slices.Concat(s.asked, s.Records())
	}
	s.query = admin.Query{Prefixes: slices.Concat(s.data.Prefixes, s.tags), Export: true}
	for _, lane := range s.lanes {
		for _, kind := range lane.SeriesKinds() {
			s.query.Prefixes = append(s.query.Prefixes, []byte(rawqueue.Root+"*/"+kind))
		}
		for _, kind := range (rawqueue.Filter{Lane: lane}).Kinds() {
			s.jobs.Prefixes = append(s.jobs.Prefixes, []byte(rawqueue.Root+"*/"+kind))
		}
	}
	return nil
}

// isAsked reports whether a -prefix selects a key.
func (s *scope) isAsked(key []byte) bool {
	return slices.ContainsFunc(s.asked, func(p admin.KeyPrefix) bool { return p.Covers(key) })
}

// isKnown reports whether the backup tells what a key held.
func (s *scope) isKnown(key []byte) bool { return s.slots.Has(cluster.KeySlot(key)) }

// selects reports whether a key is part of the plan. Index entries follow from the records. Jobs
// and schedules have rules of their own, and locks have other holders.
func (s *scope) selects(key []byte) bool {
	table, id := format.Locate(key)
	return s.data.Covers(key) && (table.Prefix == "" || id != "") && !isArchiveKey(key) &&
		!bytes.HasPrefix(key, []byte(admin.QueueRoot)) &&
		!bytes.HasPrefix(key, []byte(admin.LockRoot)) && s.isKnown(key)
}

// rewinds reports whether a rewind may write a key. Another tenant's record that matches has
// stopped the plan, unless it was created since.
func (s *scope) rewinds(key []byte) bool {
	tenant, belongs := s.Match(key)
	return s.selects(key) && (tenant == nil || belongs || s.isAsked(key))
}

// isOtherJob reports whether a key holds a job that a prefix selects outside the tenants' lanes.
func (s *scope) isOtherJob(key []byte) bool {
	_, place := rawqueue.Locate(key)
	return rawqueue.StateOf(place) != 0 && !slices.Contains(s.lanes, rawqueue.LaneAt(place))
}
