//go:build heavy

package lint

import (
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/hessonite/kv/internal/testing/testkit"
)

// lintLayers lists the layers from the top down. A package may depend on its own layer and on those
// below. It belongs to the layer that names it, or else to the first one with a pattern for it, in
// which "..." matches any ending.
//
// A package that matches no layer, such as most small ones in internal, needs no line. What it
// imports counts against every package that imports it.
var lintLayers = [][]string{
	{"cmd/...", "internal/kvctl", "contrib/..."},
	{"internal/kvctl/load"},
	{"internal/kvctl/jobs", "internal/kvctl/sqlcmd"},
	{"internal/kvctl/data"},
	{"internal/kvctl/backup", "internal/kvctl/cluster"},
	{"internal/kvctl/client"},
	{"internal/kvctl/..."},          // the console, and the formats of files
	{"kv...", "internal/kvbalance"}, // what is built on the public API
	{"internal/table/deploy"},
	{"internal/table/orders"},
	{"internal/table/cascade", "internal/table/indexing"},
	{"internal/table/query", "internal/table/steps"},
	{"internal/table"},
	{"internal/table/rawtable", "internal/table/bulkread", "internal/table/trial"},
	{"internal/table/format"},
	{""}, // the public API
	{"internal/node/..."},
	{"cluster/consensus/...", "internal/storage/badger/...", "internal/storage/memory/..."},
	{"internal/node/health"}, // the voters judge by it too
	{"internal/storage/...", "checkpoint/...", "replica/...", "transport/..."},
	{"cluster/..."},
}

// lintForTests are the packages that only tests use. They stand outside the layers, and may import
// anything.
var lintForTests = []string{"internal/testing/...", "kvtest/...", "transport/transporttest",
	"kvarchive/archivetest"}

// lintMatches reports whether one of the patterns matches a package. "x/..." includes x.
func lintMatches(name string, patterns ...string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool {
		prefix, open := strings.CutSuffix(p, "...")
		return p == name || open && strings.HasPrefix(name+"/", prefix)
	})
}

// lintEachDependency calls f for each package of the product, with each package of this module that
// it imports, directly or through others.
func lintEachDependency(t *testing.T, f func(from, to string)) {
	t.Helper()
	for _, p := range lintList(t, "./...") {
		for _, dep := range p.Deps {
			if lintOwn(dep) && !lintMatches(p.name(), lintForTests...) {
				f(p.name(), lintName(dep))
			}
		}
	}
}

// lintDepth returns the index of a package's layer, or -1.
func lintDepth(name string) int {
	named := slices.IndexFunc(lintLayers, func(l []string) bool { return slices.Contains(l, name) })
	if named >= 0 {
		return named
	}
	return slices.IndexFunc(lintLayers, func(l []string) bool { return lintMatches(name, l...) })
}

func TestLintImportsPointDownwards(t *testing.T) {
	testkit.Slow(t)
	t.Chdir(moduleRoot)
	lintEachDependency(t, func(from, to string) {
		if d := lintDepth(to); d >= 0 && d < lintDepth(from) {
			t.Errorf("./%s depends on ./%s, which is in a higher layer", from, to)
		}
	})
}

func TestLintProductImportsNoTestHelpers(t *testing.T) {
	testkit.Slow(t)
	t.Chdir(moduleRoot)
	lintEachDependency(t, func(from, to string) {
		if lintMatches(to, lintForTests...) {
			t.Errorf("./%s depends on ./%s, which is only for tests", from, to)
		}
	})
}

// A node works with any engine and any coordinator, so it knows only their interfaces.
func TestLintNodeKnowsOnlyInterfaces(t *testing.T) {
	testkit.Slow(t)
	t.Chdir(moduleRoot)
	lintEachDependency(t, func(from, to string) {
		if lintMatches(from, "internal/node/...") && lintMatches(to, "cluster/consensus/...",
			"internal/storage/badger/...", "internal/storage/memory/...") {
			t.Errorf("./%s depends on ./%s: use storage.Engine or cluster.Coordinator", from, to)
		}
	})
}

// Tables and workers are parts of a host, but a program that has no host does not compile one.
func TestLintPartsNeedNoHost(t *testing.T) {
	testkit.Slow(t)
	t.Chdir(moduleRoot)
	lintEachDependency(t, func(from, to string) {
		if lintMatches(from, "", "kvtable", "kvqueue") &&
			lintMatches(to, "kvhost", "kvhttp/...", "cluster/consensus/...") {
			t.Errorf("./%s depends on ./%s", from, to)
		}
	})
}

// lintTableParts lists the packages that work with the Go types of records, each with the others
// among them on which it may depend. Package kvtable joins them all.
var lintTableParts = map[string][]string{
	"table":    nil,
	"query":    {"table"},
	"steps":    {"table"},
	"cascade":  {"table", "steps"},
	"indexing": {"table", "steps"},
	"orders":   {"table", "steps", "cascade"},
	"deploy":   {"table", "steps", "cascade", "indexing", "orders"},
}

// So a query can start no work that writes. And kvctl and the pages, which have no Go types of
// records, compile only the stored format.
func TestLintPartsOfTablesStayApart(t *testing.T) {
	testkit.Slow(t)
	t.Chdir(moduleRoot)
	partOf := func(name string) (part string, isPart bool) {
		part = path.Base(name)
		_, isListed := lintTableParts[part]
		return part, isListed && lintMatches(name, "internal/table/...")
	}
	lintEachDependency(t, func(from, to string) {
		used, isPart := partOf(to)
		if !isPart || lintMatches(from, "kvtable", "kvqueue") { // lanes use kvtable
			return
		}
		user, isPart := partOf(from)
		if !isPart || !slices.Contains(lintTableParts[user], used) {
			t.Errorf("./%s depends on ./%s", from, to)
		}
	})
}

// The workarounds for hashicorp/raft hold only if no other package calls it.
func TestLintRaftIsBehindOnePackage(t *testing.T) {
	testkit.Slow(t)
	t.Chdir(moduleRoot)
	const raftnode = "cluster/consensus/internal/raftnode"
	for _, p := range lintList(t, "./...") {
		if slices.Contains(p.Imports, "github.com/hashicorp/raft") &&
			!lintMatches(p.name(), raftnode+"/...") {
			t.Errorf("%s imports hashicorp/raft; go through %s", p.ImportPath, raftnode)
		}
	}
}
