//go:build heavy

package diagnose_test

import (
	"html"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhttp/internal/diagnose"
	"github.com/hessonite/kv/kvhttp/internal/pages"
	"github.com/hessonite/kv/kvhttp/report"
	"github.com/hessonite/kv/replica"
)

// kindsInTheCode returns each kind of problem that the package can raise.
func kindsInTheCode(t *testing.T) (kinds []string) {
	files, _ := filepath.Glob("*.go")
	raises := regexp.MustCompile(`(?:\.problem\([\w.]+,\s+|\bp\.Kind = |\bdiagnosis\{)([^,)\n]+)`)
	for _, file := range files {
		code, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		} else if strings.HasSuffix(file, "_test.go") {
			continue
		}
		for _, m := range raises.FindAllStringSubmatch(string(code), -1) {
			if kind, isLiteral := strings.CutPrefix(m[1], `"`); isLiteral {
				kinds = append(kinds, strings.TrimSuffix(kind, `"`))
			} else if m[1] != "d.kind" { // that of a diagnosis
				t.Errorf("%s: cannot tell the kind %s", file, m[1])
			}
		}
	}
	if len(kinds) < 60 {
		t.Fatalf("found only %q", kinds)
	}
	slices.Sort(kinds)
	return slices.Compact(kinds)
}

// shownVerdict is all that a page shows of its verdict.
type shownVerdict struct{ title, colour, summary string }

func verdictOf(page string) shownVerdict {
	between := func(begin, end string) string {
		_, rest, _ := strings.Cut(page, begin)
		found, _, _ := strings.Cut(rest, end)
		return strings.TrimSpace(found)
	}
	return shownVerdict{between("<title>", ":"), between(`<body class="`, `"`),
		between(`aria-label="Summary">`, "</section>")}
}

// The node whose page is asked for is well. So only the report can bring a problem to that page.
func TestBothPagesHaveOneVerdictOnEachProblem(t *testing.T) {
	testkit.Slow(t)
	well := diagnose.Snapshot{Status: kv.Status{ID: "b", State: replica.Following}}
	badges := map[report.Verdict]string{
		report.VerdictWatch: "Needs a look", report.VerdictAct: "Act now"}
	reports, renderer := diagnose.ReportOfEachKind(), pages.NewRenderer()
	for _, kind := range kindsInTheCode(t) {
		r := reports[kind]
		i := slices.IndexFunc(r.Problems, func(p report.Problem) bool { return p.Kind == kind })
		if i < 0 {
			t.Errorf("%s: ReportOfEachKind has no such problem, but %+v", kind, r.Problems)
			continue
		}
		node, cluster := httptest.NewRecorder(), httptest.NewRecorder()
		request, service := httptest.NewRequest("GET", "/", nil), pages.Service{Report: r}
		renderer.Node(node, request, service, well, new(diagnose.History), "")
		renderer.Cluster(cluster, request, service)
		got := verdictOf(node.Body.String())
		if other := verdictOf(cluster.Body.String()); got != other {
			t.Errorf("%s: the pages differ:\n%q\n%q", kind, got, other)
		}
		if got.title != badges[r.Verdict] || got.colour != string(r.Verdict) {
			t.Errorf("%s: got %q for the verdict %q", kind, got, r.Verdict)
		}
		for _, want := range []string{badges[r.Verdict], "<h1>" + r.Text, r.CopiesText,
			r.BackupText, r.Problems[i].Remedy} {
			if want == "" || !strings.Contains(html.UnescapeString(got.summary), want) {
				t.Errorf("%s: the pages lack %q", kind, want)
			}
		}
		if strings.HasPrefix(r.Text, "Reads and writes work, but ") != r.Serving {
			t.Errorf("%s: got %q, and Serving is %t", kind, r.Text, r.Serving)
		}
		if strings.Contains(node.Body.String()+cluster.Body.String(), diagnose.UsersData) {
			t.Errorf("%s: a page shows users' data", kind)
		}
	}
}
