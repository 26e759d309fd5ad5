package lint

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestMain runs the tests in the root folder of the module, because their paths begin there.
func TestMain(m *testing.M) {
	if err := os.Chdir("../../.."); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

const lintModule = "github.com/hessonite/kv"

const (
	lintConsensus = "cluster/consensus/internal/"
	lintRaft      = lintConsensus + "raftnode"
)

const lintBadger = "internal/storage/badger/"

// lintArrows names, for each package of this module, the others that it may import outside its
// tests; "x/..." is x and all below it. Imports point one way: from kv to internal/node, then to
// the parts that know nothing of each other, then to cluster. A new package needs a line.
var lintArrows = map[string][]string{
	"internal/testing/alloc":     {},
	"internal/boltcheck":         {},
	"internal/certfile":          {},
	"internal/clock":             {},
	"internal/testing/damage":    {},
	"internal/testing/dircopy":   {"internal/disk"},
	"internal/disk":              {},
	"internal/names":             {},
	"internal/sched":             {},
	"internal/testing/synctest":  {},
	"internal/testing/testsetup": {},
	"internal/testing/testcert":  {},
	"internal/testing/testport":  {},
	"internal/testing/testproc":  {},
	"internal/testing/testsize":  {},
	"internal/timeflag":          {},
	"internal/yield":             {},
	"cluster":                    {"internal/clock", "internal/names", "internal/sched"},
	"internal/record":            {"cluster"},
	"replica":                    {"cluster"},
	"checkpoint":                 {"cluster"},
	"transport": {"cluster", "internal/certfile", "internal/sched", "internal/yield",
		"internal/wait"},

	"internal/mux":    {"cluster", "transport"},
	"internal/survey": {"cluster", "transport"},

	"internal/groupid": {"cluster"},

	"internal/backupset": {"checkpoint", "cluster", "internal/disk", "internal/names"},

	"internal/storage":       {"cluster", "internal/record"},
	"internal/scan":          {"cluster", "internal/storage"},
	"internal/storage/stage": {"cluster", "internal/record", "internal/storage"},
	"internal/keytree":       {},
	"internal/storage/memory": {"cluster", "internal/keytree", "internal/record", "internal/storage",
		"internal/storage/stage"},
	"internal/storage/badger": {"cluster", "internal/disk", "internal/record", "internal/storage",
		"internal/storage/badger/...", "internal/storage/stage", "internal/yield", "checkpoint"},
	lintBadger + "bulkload": {"cluster", "internal/record", lintBadger + "layout",
		lintBadger + "stats"},
	lintBadger + "datadir": {"cluster", "internal/disk", "internal/storage",
		lintBadger + "diskerr", lintBadger + "guard"},
	lintBadger + "diskerr":    {"internal/storage"},
	lintBadger + "diskspace":  {"internal/storage", lintBadger + "datadir"},
	lintBadger + "gaps":       {},
	lintBadger + "guard":      {"internal/storage", lintBadger + "diskerr", lintBadger + "vlog"},
	lintBadger + "indexmerge": {"cluster", "internal/yield", lintBadger + "layout"},
	lintBadger + "layout": {"cluster", "internal/record", "internal/storage",
		lintBadger + "diskerr"},
	lintBadger + "logpages":  {},
	lintBadger + "pins":      {},
	lintBadger + "progress":  {"cluster", "internal/disk", "internal/storage"},
	lintBadger + "queue":     {"cluster", "internal/storage", lintBadger + "layout"},
	lintBadger + "scancache": {"cluster", "internal/storage"},
	lintBadger + "spool": {"cluster", "internal/disk", lintBadger + "datadir",
		lintBadger + "diskerr", lintBadger + "layout"},
	lintBadger + "statecache": {"cluster", lintBadger + "layout"},
	lintBadger + "stats": {"cluster", "internal/record", "internal/storage",
		lintBadger + "layout"},
	lintBadger + "vlog": {lintBadger + "layout"},

	"cluster/consensus": {"cluster", "cluster/consensus/internal/...", "internal/clock",
		"internal/disk", "internal/names", "internal/sched", "internal/survey", "transport",
		"internal/codec", "internal/wait"},
	lintConsensus + "fanout":   {"transport"},
	lintConsensus + "serverid": {"cluster", "transport"},
	lintConsensus + "wire":     {"cluster", "transport", "internal/codec"},
	lintRaft: {"cluster", lintConsensus + "serverid", lintConsensus + "wire", lintRaft + "/...",
		"internal/sched", "internal/wait"},
	lintRaft + "/raftnet": {"cluster", lintConsensus + "fanout", lintConsensus + "serverid",
		lintConsensus + "wire", "internal/sched", "transport"},
	lintRaft + "/raftstore": {lintConsensus + "wire", "internal/boltcheck", "internal/disk",
		"internal/codec"},

	"internal/kverr":       {"cluster"},
	"internal/wait":        {"cluster", "internal/kverr"},
	"internal/codec":       {},
	"internal/node/replog": {"cluster", "internal/record", "internal/wait"},
	"internal/node/wire": {"cluster", "internal/codec", "internal/kverr", "internal/node/replog",
		"internal/storage", "replica", "transport"},
	"internal/node/config": {"cluster", "internal/clock", "internal/node/wire", "internal/sched",
		"internal/storage", "internal/survey", "internal/wait", "replica", "transport"},
	"internal/node/insync": {"cluster", "internal/kverr", "internal/node/config",
		"internal/node/replog", "internal/sched", "internal/storage", "internal/wait", "replica"},
	"internal/node/routing": {"cluster", "internal/record"},
	"internal/node/state": {"cluster", "internal/kverr", "internal/node/config",
		"internal/node/insync", "internal/node/routing", "internal/record", "internal/sched",
		"internal/wait", "replica"},
	"internal/node/lease": {"cluster", "internal/clock", "internal/kverr", "internal/node/config",
		"internal/node/insync", "internal/node/state", "internal/sched", "internal/wait",
		"replica"},
	"internal/node/uplink": {"cluster", "internal/kverr", "internal/node/config",
		"internal/node/lease", "internal/node/replog", "internal/node/routing",
		"internal/node/state", "internal/node/wire", "internal/storage", "internal/wait",
		"transport"},
	"internal/node/request": {"cluster", "internal/codec", "internal/kverr",
		"internal/node/replog", "internal/node/routing", "internal/node/wire", "internal/record",
		"internal/storage"},
	"internal/node/pull": {"internal/kverr", "internal/node/config", "internal/node/wire",
		"transport"},
	"internal/node/backup": {"checkpoint", "cluster", "internal/codec", "internal/kverr",
		"internal/node/config", "internal/node/lease", "internal/node/pull",
		"internal/node/replog", "internal/node/routing", "internal/node/state",
		"internal/node/uplink", "internal/node/wire", "internal/record", "internal/storage",
		"internal/node/txn", "internal/wait", "replica", "transport"},
	"internal/node/watch": {"cluster", "internal/codec", "internal/kverr", "internal/node/config",
		"internal/node/lease", "internal/node/pull", "internal/node/replog",
		"internal/node/request", "internal/node/routing", "internal/node/state",
		"internal/node/uplink", "internal/node/wire", "internal/record", "internal/storage",
		"internal/survey", "internal/wait", "replica", "transport"},
	"internal/node/receiver": {"checkpoint", "cluster", "internal/codec", "internal/kverr",
		"internal/node/config", "internal/node/replog", "internal/node/routing",
		"internal/node/state", "internal/node/uplink", "internal/node/wire", "internal/record",
		"internal/storage", "internal/wait", "replica", "transport"},
	"internal/node/conn": {"cluster", "internal/codec", "internal/kverr", "internal/node/config",
		"internal/node/routing", "internal/node/state", "internal/node/wire", "internal/sched",
		"internal/wait", "transport"},
	"internal/node/sender": {"checkpoint", "cluster", "internal/codec", "internal/node/config",
		"internal/node/insync", "internal/node/lease", "internal/node/replog",
		"internal/node/state", "internal/node/uplink", "internal/node/wire", "internal/sched",
		"internal/storage", "internal/wait", "internal/yield", "replica", "transport"},
	"internal/node/conflict": {"cluster", "internal/kverr", "internal/node/request",
		"internal/record", "internal/scan", "internal/storage"},
	"internal/node/txn": {"cluster", "internal/codec", "internal/kverr", "internal/node/config",
		"internal/node/conflict", "internal/node/insync", "internal/node/replog",
		"internal/node/request", "internal/node/routing", "internal/node/serve",
		"internal/node/state", "internal/node/wire", "internal/record", "internal/scan",
		"internal/storage", "internal/wait"},
	"internal/node/serve": {"cluster", "internal/codec", "internal/kverr", "internal/node/config",
		"internal/node/conflict",
		"internal/node/conn", "internal/node/insync", "internal/node/lease",
		"internal/node/replog", "internal/node/request", "internal/node/routing",
		"internal/node/state", "internal/node/uplink", "internal/node/wire", "internal/record",
		"internal/scan", "internal/storage", "internal/wait", "replica", "transport"},
	"internal/node": {"checkpoint", "cluster", "internal/codec", "internal/groupid",
		"internal/kverr", "internal/names", "internal/node/...", "internal/record",
		"internal/sched", "internal/storage", "internal/survey", "internal/wait", "replica",
		"transport"},
	"internal/hook": {"internal/clock", "internal/node/...", "internal/storage",
		"internal/storage/badger", "internal/survey"},
	"": {"cluster", "replica", "checkpoint", "transport", "internal/clock", "internal/hook",
		"internal/kverr", "internal/names", "internal/node/...", "internal/storage/...",
		"internal/backupset", "internal/disk", "internal/survey"},

	// These are on top: none of the packages above imports them.
	"cluster/clustertest":              {"cluster", "internal/clock", "internal/testing/synctest"},
	"internal/admin":                   {"", "cluster"},
	"internal/testing/apitest":         {},
	"internal/testing/check":           {"cluster", "replica"},
	"internal/testing/check/commit":    {"internal/testing/check/explore"},
	"internal/testing/check/explore":   {},
	"internal/testing/check/isolation": {"internal/testing/check/explore"},
	"internal/testing/compat":          {"", "cluster", "internal/disk"},
	"internal/testing/powerloss":       {"internal/testing/dircopy", "internal/disk"},
	"internal/testing/lint":            {},
	"internal/testing/scenario":        {},
	"internal/testing/sim":             {"..."},
	"internal/testing/storagetest": {"cluster", "internal/record", "internal/scan",
		"internal/storage", "internal/testing/testsize"},
	"internal/testing/testcluster": {"..."},
	"internal/testing/txnsim":      {},
	"kvbalance":                    {"", "cluster", "internal/sched", "replica", "internal/wait"},
	"kvcache":                      {"", "cluster", "internal/clock", "internal/wait"},
	"kvlock": {"", "cluster", "internal/clock", "internal/groupid", "internal/hook",
		"internal/kverr", "internal/wait", "replica"},
	"replica/gen":             {"replica"},
	"transport/transporttest": {"cluster", "transport"},

	"kvhttp":                {"", "cluster", "internal/hook", "kvhttp/...", "replica"},
	"kvhttp/report":         {},
	"kvhttp/internal/words": {"cluster"},
	"kvhttp/internal/reply": {"internal/names"},
	"kvhttp/internal/diagnose": {"", "cluster", "internal/admin", "internal/hook", "internal/sched",
		"internal/survey", "kvhttp/internal/words", "kvhttp/report", "replica"},
	"kvhttp/internal/pages": {"cluster", "kvhttp/internal/diagnose", "kvhttp/internal/reply",
		"kvhttp/internal/words", "kvhttp/report", "replica"},
	"kvhttp/internal/orders": {"", "cluster", "internal/admin", "internal/hook", "internal/survey",
		"kvhttp/internal/diagnose", "kvhttp/internal/reply", "kvhttp/internal/words",
		"kvhttp/report", "replica"},

	"contrib/internal/adapt": {"", "internal/wait"},
	"contrib/kvfiber":        {"", "contrib/internal/adapt"},
	"contrib/kvhttprate":     {"", "contrib/internal/adapt"},
	"contrib/kvscs":          {"", "contrib/internal/adapt"},

	"kvarchive/archivetest": {"kvarchive"},
	"kvarchive": {"", "checkpoint", "cluster", "internal/backupset", "internal/disk",
		"internal/groupid", "internal/hook", "internal/node", "internal/record", "internal/survey",
		"internal/wait", "kvlock"},

	"kvtest": {"", "cluster", "internal/testing/dircopy", "internal/testing/synctest", "replica", "transport"},
	"kvhost": {"", "cluster", "cluster/consensus", "internal/admin", "internal/disk",
		"internal/hook", "internal/mux", "internal/names", "internal/node/...", "internal/sched",
		"internal/storage/badger", lintBadger + "datadir", "internal/survey", "kvbalance", "kvhttp",
		"replica", "transport"},
	"cmd/kvctl": {"", "checkpoint", "cluster", "cluster/consensus", "internal/admin",
		"internal/backupset",
		"internal/certfile", "internal/disk", "internal/names", "internal/storage/badger",
		"internal/timeflag", "kvarchive", "kvhost", "kvhttp", "transport"},
}

// lintDirect are the direct requirements of this module, and what each is for.
var lintDirect = map[string]string{
	"github.com/dgraph-io/badger/v4":    "the engine on disk",
	"github.com/dgraph-io/ristretto/v2": "the buffers of the engine's StreamWriter",
	"github.com/hashicorp/go-hclog":     "the logger of the API",
	"github.com/hashicorp/raft":         "cluster/consensus, and only its importers compile it",
	"github.com/tidwall/btree":          "the order of keys in memory",
	"go.etcd.io/bbolt":                  "cluster/consensus: Raft's log",
	"golang.org/x/sync":                 "errgroup, semaphore",
	"golang.org/x/sys":                  "a clock that runs through suspend",
	"github.com/anishathalye/porcupine": "tests: linearizability",
	"pgregory.net/rapid":                "tests: properties",
}

// lintPackage is what `go list -json` returns for a package.
type lintPackage struct {
	ImportPath string
	Name       string
	Dir        string
	Imports    []string
	Deps       []string
	GoFiles    []string
}

// name returns the path within this module. It is "" for the root.
func (p *lintPackage) name() string { return lintName(p.ImportPath) }

func lintName(path string) string {
	return strings.TrimPrefix(strings.TrimPrefix(path, lintModule), "/")
}

func lintOwn(path string) bool {
	return path == lintModule || strings.HasPrefix(path, lintModule+"/")
}

func lintList(t *testing.T, args ...string) []lintPackage {
	t.Helper()
	const fields = "-json=ImportPath,Name,Dir,Imports,Deps,DepOnly,GoFiles"
	cmd := exec.Command("go", append([]string{"list", "-e", fields}, args...)...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	var all []lintPackage
	for d := json.NewDecoder(strings.NewReader(string(out))); ; {
		var p lintPackage
		if err := d.Decode(&p); errors.Is(err, io.EOF) {
			return all
		} else if err != nil {
			t.Fatalf("go list: %v", err)
		}
		all = append(all, p)
	}
}

// Each package imports only what lintArrows allows.
func TestLintArrows(t *testing.T) {
	for _, p := range lintList(t, "./...") {
		allowed, ok := lintArrows[p.name()]
		if !ok {
			t.Errorf("%s: what may it import? Give it a line in lintArrows", p.ImportPath)
			continue
		}
		for _, path := range p.Imports {
			if lintOwn(path) && !lintAllows(allowed, lintName(path)) {
				t.Errorf("%s imports %s: the arrow points the other way", p.ImportPath, path)
			}
		}
	}
}

// The workarounds for hashicorp/raft hold only if no other package calls it.
func TestLintRaftIsBehindOnePackage(t *testing.T) {
	for _, p := range lintList(t, "./...") {
		if slices.Contains(p.Imports, "github.com/hashicorp/raft") &&
			!lintAllows([]string{lintRaft + "/..."}, p.name()) {
			t.Errorf("%s imports hashicorp/raft; go through %s", p.ImportPath, lintRaft)
		}
	}
}

func lintAllows(allowed []string, name string) bool {
	return slices.ContainsFunc(allowed, func(a string) bool {
		below, tree := strings.CutSuffix(a, "...")
		return a == name ||
			tree && (name == strings.TrimSuffix(below, "/") || strings.HasPrefix(name, below))
	})
}

// Package replica is the core of the design, and is pure: no running clock, network, files,
// goroutines or stores.
func TestLintReplicaIsPure(t *testing.T) {
	allowed := []string{"cmp", "errors", "fmt", "iter", "maps", "math", "math/bits", "slices",
		"sort", "strconv", "strings", "time",
		lintModule + "/cluster"}
	for _, p := range lintList(t, "./replica") {
		for _, path := range p.Imports {
			if !slices.Contains(allowed, path) {
				t.Errorf("replica imports %s", path)
			}
		}
	}
}

// The packages that everything else builds on need only the standard library. So they can be read,
// fuzzed and reused alone.
func TestLintFoundationIsStandard(t *testing.T) {
	low := lintList(t, "./cluster", "./replica", "./checkpoint", "./internal/record",
		"./internal/storage")
	for _, p := range low {
		for _, path := range p.Imports {
			first, _, _ := strings.Cut(path, "/")
			if strings.Contains(first, ".") && !lintOwn(path) {
				t.Errorf("%s imports %s", p.ImportPath, path)
			}
		}
	}
}

// A service that embeds a node compiles only what a node needs. (Badger imports expvar, and so
// net/http: docs/limits.md says what that brings.)
func TestLintRootIsLean(t *testing.T) {
	banned := []string{"html/template", "text/template", "net/http/pprof",
		"github.com/hashicorp/raft", "github.com/prometheus/", "github.com/tidwall/redcon",
		"github.com/redis/", "testing", lintModule + "/cluster/consensus", lintModule + "/kvhttp",
		lintModule + "/kvtest"}
	for _, p := range lintList(t, ".") {
		for _, path := range p.Deps {
			if slices.ContainsFunc(banned, func(b string) bool {
				return path == b || strings.HasPrefix(path, strings.TrimSuffix(b, "/")+"/")
			}) {
				t.Errorf("a program that imports %s compiles %s", lintModule, path)
			}
		}
	}
}

// lintDirect gives a reason for each direct requirement in go.mod.
func TestLintDirectRequirements(t *testing.T) {
	out, err := exec.Command("go", "mod", "edit", "-json").Output()
	if err != nil {
		t.Fatalf("go mod edit: %v", err)
	}
	var mod struct {
		Go        string
		Toolchain string
		Require   []struct {
			Path     string
			Indirect bool
		}
		Replace []any
		Exclude []any
	}
	if err := json.Unmarshal(out, &mod); err != nil {
		t.Fatal(err)
	}
	for _, r := range mod.Require {
		if !r.Indirect && lintDirect[r.Path] == "" {
			t.Errorf("go.mod requires %s: a new dependency needs a reason in lintDirect", r.Path)
		}
	}
	if mod.Go != "1.26.0" || mod.Toolchain != "" {
		t.Errorf("go.mod says go %s, toolchain %q; expected 1.26.0 and none", mod.Go, mod.Toolchain)
	}
	if len(mod.Replace) > 0 || len(mod.Exclude) > 0 {
		t.Error("go.mod has a replace or exclude directive, which importers of the module ignore")
	}
}

// Each package has a doc.go that explains it.
func TestLintEveryPackageExplainsItself(t *testing.T) {
	for _, p := range lintList(t, "./...") {
		if len(p.GoFiles) == 0 || slices.Contains(p.GoFiles, "doc.go") || p.Name == "main" {
			continue // a command explains itself in its main file
		}
		t.Errorf("%s has no doc.go", p.ImportPath)
	}
}

// lintFiles calls f for each file whose name ends in suffix. That includes the files of nested
// modules, such as the examples.
func lintFiles(t *testing.T, suffix string, f func(path, text string)) {
	t.Helper()
	err := filepath.WalkDir(".", func(path string, d os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			if path != "." && (strings.HasPrefix(d.Name(), ".") || d.Name() == "testdata") {
				return filepath.SkipDir
			}
			return nil
		}
		if !strings.HasSuffix(path, suffix) {
			return nil
		}
		b, err := os.ReadFile(path)
		if err != nil {
			return fmt.Errorf("read %s: %w", path, err)
		}
		f(filepath.ToSlash(path), string(b))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// Work that is left to do belongs in an issue, not in a comment.
func TestLintNothingIsLeftToDo(t *testing.T) {
	marks := []string{"TO" + "DO", "FIX" + "ME", "XX" + "X", "not " + "implemented"}
	for _, suffix := range []string{".go", ".md"} {
		lintFiles(t, suffix, func(path, text string) {
			for i, line := range strings.Split(text, "\n") {
				for _, m := range marks {
					if strings.Contains(line, m) {
						t.Errorf("%s:%d: %s", path, i+1, m)
					}
				}
			}
		})
	}
}

// A file holds one concept, and is short enough to keep in mind.
func TestLintFilesAreShort(t *testing.T) {
	const most = 500
	lintFiles(t, ".go", func(path, text string) {
		if n := strings.Count(text, "\n"); n > most && !strings.HasSuffix(path, "_test.go") {
			t.Errorf("%s has %d lines, at most %d: split it by concept", path, n, most)
		}
	})
}

// The root folder shows the API. Tests that need shared helpers belong in internal/testing/apitest.
func TestLintRootIsSmall(t *testing.T) {
	const most = 70
	entries, err := os.ReadDir(".")
	must(t, err)
	entries = slices.DeleteFunc(entries, func(e os.DirEntry) bool { return e.Name() == ".git" })
	if len(entries) > most {
		t.Errorf("the root folder has %d entries, at most %d: move tests to internal/testing/apitest",
			len(entries), most)
	}
}

// Only a package boundary lets the compiler say who may use what, so no package grows without end.
func TestLintPackagesAreSmall(t *testing.T) {
	const most = 8000
	lines := map[string]int{}
	lintFiles(t, ".go", func(path, text string) {
		if !strings.HasSuffix(path, "_test.go") {
			lines[filepath.Dir(path)] += strings.Count(text, "\n")
		}
	})
	for dir, n := range lines {
		if n > most {
			t.Errorf("%s has %d lines without its tests, at most %d: move a part into a package",
				dir, n, most)
		}
	}
}
