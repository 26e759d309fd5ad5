package kvctl

import (
	"encoding/hex"
	"flag"
	"slices"
	"strconv"
	"strings"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/keypart"
	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/internal/tableformat"
)

// tenancy has the flags -tenant and -table, and the rule for what belongs to a tenant.
//
// A record matches a tenant if that is the first part of its ID. But that part may mean something
// else: order 42 is not tenant 42, and the login "acme" may be another tenant's. So a record
// belongs to the tenant only if -table names its table, or if the table is partitioned and the
// tenant is no number. A command that meets any other match does nothing: see refusal.
type tenancy struct {
	tenantArgs, tables []string
	tenants            []tenant

	matched []string // the tables in which meet has seen a match
	doubted *tenant  // one that has a match which need not belong to it
}

const aboutTenants = `

-tenant selects the records whose ID has that text, integer or UUID as its first
part. Without -table, kvctl refuses a number, and a match in a table that is not
partitioned: order 42 is not tenant 42. It then lists the tables to choose from.`

// tenant is the argument of one -tenant.
type tenant struct {
	arg, text string
	parts     []string    // the encoded parts of a key that people write as text
	records   admin.Query // that match, in all tables
	isNumber  bool
}

// define adds the flags to f, with their help.
func (t *tenancy) define(f *flag.FlagSet, tenantUsage, tableUsage string) {
	f.Func("tenant", tenantUsage, appendTo(&t.tenantArgs))
	f.Func("table", tableUsage, appendTo(&t.tables))
}

// given reports whether the command line has one of the flags.
func (t *tenancy) given() bool { return len(t.tenantArgs)+len(t.tables) > 0 }

// load checks the names of the tables, and parses the tenants.
func (t *tenancy) load(n notation) error {
	for _, name := range t.tables {
		if !tableformat.IsName(name) {
			return usagef("%.100q is no name of a table", name)
		}
	}
	for _, arg := range t.tenantArgs {
		text, err := n.key(arg)
		if err != nil {
			return err
		}
		t.tenants = append(t.tenants, newTenant(arg, string(text)))
	}
	return nil
}

// newTenant returns the tenant of an argument. text is what the notation makes of that.
func newTenant(arg, text string) tenant {
	t := tenant{arg: arg, text: text}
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
		t.parts = append(t.parts, string(keypart.Append(nil, part)))
	}
	t.records.Prefixes = t.in("*")
	return t
}

// in returns the prefixes of the matches in a table, whether or not that is partitioned.
func (t tenant) in(table string) (prefixes []admin.KeyPrefix) {
	for _, part := range t.parts {
		prefixes = append(prefixes, recordsOf(table, part), recordsOf(table, keypart.Tagged(part)))
	}
	return prefixes
}

// tableNamed returns the keys of a table. It takes the table for one without partitions.
func tableNamed(name string) tableformat.Layout {
	return tableformat.Layout{Prefix: tableformat.Root + name + "/"}
}

// recordsOf returns the prefix of the records in a table whose stored ID begins with id.
func recordsOf(table, id string) admin.KeyPrefix {
	return []byte(tableNamed(table).Records() + id)
}

// searched returns the names of the tables in which the flags select. A star stands for all.
func (t *tenancy) searched() []string {
	if t.tables == nil {
		return []string{"*"}
	}
	return t.tables
}

// records returns the prefixes of all matches. Without -tenant, all records match.
func (t *tenancy) records() (prefixes []admin.KeyPrefix) {
	for _, table := range t.searched() {
		if t.tenants == nil {
			prefixes = append(prefixes, recordsOf(table, ""))
		}
		for _, tenant := range t.tenants {
			prefixes = append(prefixes, tenant.in(table)...)
		}
	}
	return prefixes
}

// match returns the tenant that a key matches, or nil, and whether the key belongs to it.
func (t *tenancy) match(key []byte) (_ *tenant, belongs bool) {
	i := slices.IndexFunc(t.tenants, func(t tenant) bool { return t.records.Covers(key) })
	if i < 0 {
		return nil, false
	}
	table, _ := tableformat.Locate(key)
	return &t.tenants[i], slices.Contains(t.tables, table.Name()) ||
		(table.Partitioned && !t.tenants[i].isNumber)
}

// ownsLane reports whether the jobs of a lane belong to one of the tenants. A lane counts as a
// partition of a table that -table cannot name.
func (t *tenancy) ownsLane(lane rawqueue.Lane) bool {
	return t.tables == nil && slices.ContainsFunc(t.tenants, func(t tenant) bool {
		return !t.isNumber && slices.Contains(t.parts, keypart.Untagged(string(lane)))
	})
}

// noteMatch notes a key that the flags have selected, for refusal.
func (t *tenancy) noteMatch(key []byte) {
	tenant, belongs := t.match(key)
	if tenant == nil {
		return
	}
	table, _ := tableformat.Locate(key)
	if !slices.Contains(t.matched, table.Name()) {
		t.matched = append(t.matched, table.Name())
	}
	if !belongs {
		t.doubted = tenant
	}
}

// refusal is nil if all that meet has seen belongs to the tenants.
func (t *tenancy) refusal() error {
	if t.doubted == nil {
		return nil
	}
	why := "in a table without partitions, " + admin.Quote(t.doubted.arg)
	if t.doubted.isNumber {
		why = "the number " + admin.Quote(t.doubted.arg)
	}
	flags := ""
	for _, name := range t.matched {
		flags += " -table " + escape(name)
	}
	return usagef("nothing was written: %s may also be the ID of other tenants' records; add "+
		"those of these flags whose tables have the tenant as the first part of the ID:%s", why,
		flags)
}
