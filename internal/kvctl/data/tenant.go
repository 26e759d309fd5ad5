package data

import (
	"encoding/hex"
	"flag"
	"slices"
	"strconv"
	"strings"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/keypart"
)

// Tenancy has the flags -tenant and -table, and the rule for what belongs to a tenant.
//
// A record matches a tenant if that is the first part of its ID. But that part may mean something
// else: order 42 is not tenant 42, and the login "acme" may be another tenant's. So a record
// belongs to the tenant only if -table names its table, or if the table is partitioned and the
// tenant is no number. A command that meets any other match does nothing: see Refusal.
type Tenancy struct {
	tenantArgs, Tables []string
	Tenants            []tenant

	matched []string // the tables in which NoteMatch has seen a match
	Doubted *tenant  // one that has a match which need not belong to it
}

// AboutTenants is a part of the help of each command that has the flags of a Tenancy.
const AboutTenants = `

-tenant selects the records whose ID has that text, integer or UUID as its first
part. Without -table, kvctl refuses a number, and a match in a table that is not
partitioned: order 42 is not tenant 42. It then lists the tables to choose from.`

// tenant is the argument of one -tenant.
type tenant struct {
	Arg, Text string
	Parts     []string    // the encoded parts of a key that people write as text
	Records   admin.Query // that match, in all tables
	isNumber  bool
}

// Define adds the flags to f, with their help.
func (t *Tenancy) Define(f *flag.FlagSet, tenantUsage, tableUsage string) {
	f.Func("tenant", tenantUsage, console.AppendTo(&t.tenantArgs))
	f.Func("table", tableUsage, console.AppendTo(&t.Tables))
}

// Given reports whether the command line has one of the flags.
func (t *Tenancy) Given() bool { return len(t.tenantArgs)+len(t.Tables) > 0 }

// Load checks the names of the tables, and parses the tenants.
func (t *Tenancy) Load(n Notation) error {
	for _, name := range t.Tables {
		if !format.IsName(name) {
			return console.Usagef("%.100q is no name of a table", name)
		}
	}
	for _, arg := range t.tenantArgs {
		text, err := n.key(arg)
		if err != nil {
			return err
		}
		t.Tenants = append(t.Tenants, newTenant(arg, string(text)))
	}
	return nil
}

// newTenant returns the tenant of an argument. text is what the notation makes of that.
func newTenant(arg, text string) tenant {
	t := tenant{Arg: arg, Text: text}
	t.isNumber = strings.Trim(strings.TrimPrefix(text, "-"), "0123456789") == ""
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
		t.Parts = append(t.Parts, string(keypart.Append(nil, part)))
	}
	t.Records.Prefixes = t.in("*")
	return t
}

// in returns the prefixes of the matches in a table, whether or not that is partitioned.
func (t tenant) in(table string) (prefixes []admin.KeyPrefix) {
	for _, part := range t.Parts {
		prefixes = append(prefixes, RecordsOf(table, part), RecordsOf(table, keypart.Tagged(part)))
	}
	return prefixes
}

// TableNamed returns the keys of a table. It takes the table for one without partitions.
func TableNamed(name string) format.Layout {
	return format.Layout{Prefix: format.Root + name + "/"}
}

// RecordsOf returns the prefix of the records in a table whose stored ID begins with id.
func RecordsOf(table, id string) admin.KeyPrefix {
	return []byte(TableNamed(table).Records() + id)
}

// searched returns the names of the tables in which the flags select. A star stands for all.
func (t *Tenancy) searched() []string {
	if t.Tables == nil {
		return []string{"*"}
	}
	return t.Tables
}

// Records returns the prefixes of all matches. Without -tenant, all records match.
func (t *Tenancy) Records() (prefixes []admin.KeyPrefix) {
	for _, table := range t.searched() {
		if t.Tenants == nil {
			prefixes = append(prefixes, RecordsOf(table, ""))
		}
		for _, tenant := range t.Tenants {
			prefixes = append(prefixes, tenant.in(table)...)
		}
	}
	return prefixes
}

// Match returns the tenant that a key matches, or nil, and whether the key belongs to it.
func (t *Tenancy) Match(key []byte) (_ *tenant, belongs bool) {
	i := slices.IndexFunc(t.Tenants, func(t tenant) bool { return t.Records.Covers(key) })
	if i < 0 {
		return nil, false
	}
	table, _ := format.Locate(key)
	return &t.Tenants[i], slices.Contains(t.Tables, table.Name()) ||
		(table.Partitioned && !t.Tenants[i].isNumber)
}

// OwnsLane reports whether the jobs of a lane belong to one of the tenants. A lane counts as a
// partition of a table that -table cannot name.
func (t *Tenancy) OwnsLane(lane rawqueue.Lane) bool {
	return t.Tables == nil && slices.ContainsFunc(t.Tenants, func(t tenant) bool {
		return !t.isNumber && slices.Contains(t.Parts, keypart.Untagged(string(lane)))
	})
}

// NoteMatch notes a key that the flags have selected, for Refusal.
func (t *Tenancy) NoteMatch(key []byte) {
	tenant, belongs := t.Match(key)
	if tenant == nil {
		return
	}
	table, _ := format.Locate(key)
	if !slices.Contains(t.matched, table.Name()) {
		t.matched = append(t.matched, table.Name())
	}
	if !belongs {
		t.Doubted = tenant
	}
}

// Refusal is nil if all that NoteMatch has seen belongs to the tenants.
func (t *Tenancy) Refusal() error {
	if t.Doubted == nil {
		return nil
	}
	why := "in a table without partitions, " + admin.Quote(t.Doubted.Arg)
	if t.Doubted.isNumber {
		why = "the number " + admin.Quote(t.Doubted.Arg)
	}
	flags := ""
	for _, name := range t.matched {
		flags += " -table " + console.Escape(name)
	}
	return console.Usagef("nothing was written: %s may also be the ID of other tenants' records; "+
		"add those of these flags whose tables have the tenant as the first part of the ID:%s", why,
		flags)
}
