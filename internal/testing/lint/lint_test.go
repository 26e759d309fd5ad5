//go:build heavy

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

	"github.com/hessonite/kv/internal/testing/testkit"
)

// moduleRoot is where the paths of these tests begin. Each test changes to it itself. Go's test
// cache does not see a change of folder in TestMain, so it would watch the wrong files and keep a
// result after the tree has changed.
const moduleRoot = "../../.."

var must = testkit.Must

const lintModule = "github.com/hessonite/kv"

// lintDirect are the direct requirements of this module, and what each is for.
var lintDirect = map[string]string{
	"github.com/dgraph-io/badger/v4":        "the engine on disk",
	"github.com/dgraph-io/ristretto/v2":     "the memory of the tables that the engine builds",
	"google.golang.org/protobuf":            "the MANIFEST of a database that the engine builds",
	"github.com/hashicorp/go-hclog":         "the logger of the API",
	"github.com/hashicorp/raft":             "cluster/consensus, and only its importers compile it",
	"github.com/tidwall/btree":              "the order of keys in memory",
	"github.com/klauspost/compress":         "zstd, for archives and backups",
	"filippo.io/age":                        "kvage, and only its importers compile it",
	"github.com/ncruces/go-sqlite3":         "kvctl sql, and no public package imports it",
	"go.etcd.io/bbolt":                      "cluster/consensus: Raft's log",
	"github.com/KimMachineGun/automemlimit": "the memory limit of the cgroup",
	"golang.org/x/sync":                     "errgroup, semaphore",
	"golang.org/x/sys":                      "a clock that runs through suspend",
	"golang.org/x/term":                     "kvctl: is the output a terminal?",
	"github.com/dustin/go-humanize":         "sizes for people",
	"golang.org/x/text":                     "byte-order marks and UTF-16; accents in a search",
	"github.com/anishathalye/porcupine":     "tests: linearizability",
	"pgregory.net/rapid":                    "tests: properties",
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

// lintListed keeps the answers of go list, which takes a second for all packages.
var lintListed = map[string][]lintPackage{}

func lintList(t *testing.T, args ...string) []lintPackage {
	t.Helper()
	question := strings.Join(args, " ")
	if all, known := lintListed[question]; known {
		return all
	}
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
			lintListed[question] = all
			return all
		} else if err != nil {
			t.Fatalf("go list: %v", err)
		}
		all = append(all, p)
	}
}

// Package replica is the core of the design, and is pure: no running clock, network, files,
// goroutines or stores.
func TestLintReplicaIsPure(t *testing.T) {
	testkit.Slow(t)
	t.Chdir(moduleRoot)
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
	testkit.Slow(t)
	t.Chdir(moduleRoot)
	low := lintList(t, "./cluster", "./replica", "./checkpoint", "./internal/storage/record",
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
// net/http: docs/promises.md says what that brings.)
func TestLintRootIsLean(t *testing.T) {
	testkit.Slow(t)
	t.Chdir(moduleRoot)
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

// Only kvctl links SQLite. A service that imports any public package does not even download it.
func TestLintOnlyKvctlImportsSQLite(t *testing.T) {
	testkit.Slow(t)
	t.Chdir(moduleRoot)
	importers := 0
	for _, p := range lintList(t, "./...") {
		if !slices.Contains(p.Deps, "github.com/ncruces/go-sqlite3") {
			continue
		}
		importers++
		if !lintMatches(p.name(), "cmd/kvctl", "internal/kvctl", "internal/kvctl/...") {
			t.Errorf("./%s depends on SQLite, which only kvctl may", p.name())
		}
	}
	if importers == 0 {
		t.Error("no package depends on SQLite; has its module another path now?")
	}
}

// lintDirect gives a reason for each direct requirement in go.mod.
func TestLintDirectRequirements(t *testing.T) {
	testkit.Slow(t)
	t.Chdir(moduleRoot)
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
	if mod.Go != "1.27.0" || mod.Toolchain != "" {
		t.Errorf("go.mod says go %s, toolchain %q; expected 1.27.0 and none", mod.Go, mod.Toolchain)
	}
	if len(mod.Replace) > 0 || len(mod.Exclude) > 0 {
		t.Error("go.mod has a replace or exclude directive, which importers of the module ignore")
	}
}

// Each package has a doc.go that explains it.
func TestLintEveryPackageExplainsItself(t *testing.T) {
	testkit.Slow(t)
	t.Chdir(moduleRoot)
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
	testkit.Slow(t)
	t.Chdir(moduleRoot)
	marks := []string{"TO" + "DO", "FIX" + "ME", "XX" + "X", "not " + "implemented"}
	for _, suffix := range []string{".go", ".md"} {
		lintFiles(t, suffix, func(path, text string) {
			for i, line := range strings.Split(text, "\n") {
				line = strings.ReplaceAll(line, "XX"+"X_", "") // protobuf's own fields begin so
				for _, m := range marks {
					if strings.Contains(line, m) {
						t.Errorf("%s:%d: %s", path, i+1, m)
					}
				}
			}
		})
	}
}
