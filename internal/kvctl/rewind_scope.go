package kvctl

import (
	"bytes"
	"encoding/hex"
	"flag"
	"slices"
	"strconv"
	"strings"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/keypart"
	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/internal/tableformat"
)

// scope has the flags that say what a rewind brings back.
type scope struct {
	notation
	tenants, tables, prefixArgs []string

	data  admin.Query     // what the flags select
	lanes []rawqueue.Lane // of the tenants
	query admin.Query     // the data, and the jobs in the lanes
	slots cluster.SlotSet // that the backup has
	named []*selector

	number string // one of the tenants that are numbers
}

// selector is one -tenant, -table or -prefix, and what a plan has found of it.
type selector struct {
	flag           string
	keys           admin.Query // of these, it selects those that the scope does
	found, deletes bool
}

func (s *scope) name(flag, arg string, prefixes ...admin.KeyPrefix) {
	s.named = append(s.named,
		&selector{flag: flag + " " + admin.Quote(arg), keys: admin.Query{Prefixes: prefixes}})
}

// recordsOf returns the prefix of the records in a table whose stored ID begins with id.
func recordsOf(table, id string) admin.KeyPrefix {
	return []byte(tableformat.Layout{Prefix: tableformat.Root + table + "/"}.Records() + id)
}

func (s *scope) define(f *flag.FlagSet) {
	s.notation.define(f)
	add := func(to *[]string) func(string) error {
		return func(arg string) error {
			*to = append(*to, arg)
			return nonEmpty(new(string))(arg)
		}
	}
	f.Func("tenant", "the records whose ID has `PART` as its first part", add(&s.tenants))
	f.Func("table", "the table `NAME`; with -tenant, only look there", add(&s.tables))
	f.Func("prefix", "the keys that begin with `PREFIX`", add(&s.prefixArgs))
}

func (s *scope) load() error {
	if len(s.tenants)+len(s.tables)+len(s.prefixArgs) == 0 {
		return usagef("give -tenant, -table or -prefix")
	}
	for _, arg := range s.prefixArgs {
		prefixes, err := s.prefixes([]string{arg})
		if err != nil {
			return err
		}
		s.data.Prefixes = append(s.data.Prefixes, prefixes...)
		s.name("-prefix", arg, prefixes...)
	}
	var ids []string
	for _, arg := range s.tenants {
		tenant, err := s.key(arg)
		if err != nil {
			return err
		}
		if _, err := strconv.ParseUint(strings.TrimPrefix(string(tenant), "-"), 10, 64); err == nil {
			s.number = string(tenant)
		}
		var records []admin.KeyPrefix
		for _, part := range partsWithText(string(tenant)) {
			records = append(records, inBothLayouts(recordsOf("*", part))...)
			ids = append(ids, part, keypart.Tagged(part))
			s.lanes = append(s.lanes, rawqueue.Lane(keypart.Tag(part)))
		}
		s.name("-tenant", arg, records...)
	}
	tables := s.tables
	if ids == nil {
		ids = []string{""}
	} else if tables == nil {
		tables = []string{"*"}
	}
	for _, name := range tables {
		if s.tables != nil && !tableformat.IsName(name) {
			return usagef("%.100q is no name of a table", name)
		} else if s.tables != nil {
			s.name("-table", name, recordsOf(name, ""))
		}
		for _, id := range ids {
			s.data.Prefixes = append(s.data.Prefixes, recordsOf(name, id))
		}
	}
	s.query = admin.Query{Prefixes: slices.Clone(s.data.Prefixes), Export: true}
	for _, lane := range s.lanes {
		for _, kind := range (rawqueue.Filter{Lane: lane}).Kinds() {
			s.query.Prefixes = append(s.query.Prefixes, []byte(rawqueue.Root+"*/"+kind))
		}
	}
	return nil
}

// partsWithText returns the encoded parts of a key that people write as this text.
func partsWithText(text string) (encoded []string) {
	parts := []any{text}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && strconv.FormatInt(n, 10) == text {
		parts = append(parts, n)
	} else if n, err := strconv.ParseUint(text, 10, 64); err == nil &&
		strconv.FormatUint(n, 10) == text {
		parts = append(parts, n)
	}
	if id, err := hex.DecodeString(strings.ReplaceAll(text, "-", "")); err == nil && len(id) == 16 {
		parts = append(parts, [16]byte(id))
	}
	for _, part := range parts {
		encoded = append(encoded, string(keypart.Append(nil, part)))
	}
	return encoded
}

// rewinds reports whether a rewind writes a key. Index entries follow from the records. Jobs may
// have run, and locks have other holders. Of a slot that the backup lacks, nothing is known.
func (s *scope) rewinds(key []byte) bool {
	table, id := tableformat.Locate(key)
	return s.data.Covers(key) && (table.Prefix == "" || id != "") && !ofArchive(key) &&
		!bytes.HasPrefix(key, []byte(admin.QueueRoot)) &&
		!bytes.HasPrefix(key, []byte(admin.LockRoot)) && s.slots.Has(cluster.KeySlot(key))
}

// isJob reports whether a key holds a job in a tenant's lane, or one that a prefix selects.
func (s *scope) isJob(key []byte) bool {
	_, place := rawqueue.Locate(key)
	return rawqueue.StateOf(place) != 0 &&
		(s.data.Covers(key) || slices.Contains(s.lanes, rawqueue.LaneAt(place)))
}
