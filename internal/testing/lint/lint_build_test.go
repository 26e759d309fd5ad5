//go:build heavy

package lint

import (
	"regexp"
	"strings"
	"testing"

	"github.com/hessonite/kv/internal/testing/testkit"
)

// If a package has tests inside, go test compiles it again with them. It then also compiles again
// each package that the tests import and that depends on it.
func TestLintTestsCompileFewPackagesAgain(t *testing.T) {
	testkit.Slow(t)
	t.Chdir(moduleRoot)
	for tags, limit := range map[string]int{"": 3, "heavy": 8} {
		again := map[string]int{}
		for _, p := range lintList(t, "-tags="+tags, "-test", "-deps", "./...") {
			// A package that is compiled for the tests of another is named "a [b.test]".
			path, binary, isForTests := strings.Cut(p.ImportPath, " [")
			tested := strings.TrimSuffix(binary, ".test]")
			if isForTests && path != tested && path != tested+"_test" {
				again[tested]++
			}
		}
		for tested, count := range again {
			if count > limit {
				t.Errorf("with -tags=%s, the tests of %s compile %d packages again; move those "+
					"that import higher packages to a package of their own", tags, tested, count)
			}
		}
	}
}

var (
	slowMark = regexp.MustCompile(`(?m)^\ttestkit\.(Slow|RealTime)\(t\)$`)
	heavyTag = regexp.MustCompile(`(?m)^//go:build heavy\b`)
)

// A newcomer's go test neither runs nor compiles the slow tests of the root module.
func TestLintSlowTestsHaveTheTagHeavy(t *testing.T) {
	testkit.Slow(t)
	t.Chdir(moduleRoot)
	lintFiles(t, "_test.go", func(name, text string) {
		isExample := strings.HasPrefix(name, "examples/") // that is a module of its own
		if slowMark.MatchString(text) && !heavyTag.MatchString(text) && !isExample {
			t.Errorf("%s has a slow test; move it to a file that begins with //go:build heavy", name)
		}
	})
}
