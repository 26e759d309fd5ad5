package browser

import (
	"cmp"
	"context"
	_ "embed"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
)

var (
	shots    = flag.String("shots", "", "the directory in which to keep the screenshots")
	allShots = flag.Bool("all", false, "take every state in every look")

	//go:embed testdata/audit.js
	auditScript string
)

// look is a screen and a colour scheme.
type look struct {
	width  int64
	scheme string
}

// The last two are the narrowest phone, and the narrowest screen that shows whole tables.
var looks = []look{{1200, "light"}, {1200, "dark"}, {390, "dark"}, {390, "light"},
	{320, "light"}, {768, "light"}}

// documented are the pictures in docs/images.
var documented = map[string]look{
	"status-lone": looks[0], "status-empty-disk": looks[0],
	"cluster-healthy": looks[2], "cluster-no-quorum": looks[1],
	"jobs": looks[0], "jobs-question": looks[0],
}

// audit shows the page in a look, and returns what is wrong with it.
func (l look) audit(t *testing.T, tab context.Context) []string {
	t.Helper()
	_, err := chromedp.Call(tab, emulation.SetDeviceMetricsOverride,
		emulation.SetDeviceMetricsOverrideParams{Width: l.width, Height: 800, DeviceScaleFactor: 1,
			Mobile: l.width < 600})
	must(t, err)
	_, err = chromedp.Call(tab, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
		Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: l.scheme},
			{Name: "prefers-reduced-motion", Value: "reduce"}}})
	must(t, err)
	must(t, Until(tab, fmt.Sprint("document.documentElement.clientWidth == ", l.width)))
	return eval[[]string](t, tab, fmt.Sprintf("%s; audit(%d)", auditScript, l.width))
}

func shoot(t *testing.T, tab context.Context, name string) {
	t.Helper()
	eval[int](t, tab, `document.body.style.opacity = 1`)
	png, err := chromedp.Run(tab, chromedp.FullScreenshot(100))
	must(t, err)
	if *shots != "" && !*allShots {
		png, err = shrink(png)
		must(t, err)
	}
	dir := cmp.Or(*shots, t.TempDir())
	must(t, os.MkdirAll(dir, 0o755))
	must(t, os.WriteFile(filepath.Join(dir, name+".png"), png, 0o644))
}

// holdStill keeps the open page from refreshing: it takes itself for hidden, and no time passes.
func holdStill(t *testing.T, tab context.Context) {
	t.Helper()
	eval[bool](t, tab, `Object.defineProperty(document, "hidden", {value: true});
		Date.now = () => 0; true`)
}

// review audits the open page in each look, and takes the pictures that are asked for.
func review(t *testing.T, tab context.Context, name string) {
	t.Helper()
	// Painting takes most of the time, and the audit needs only the layout.
	eval[int](t, tab, `document.body.style.opacity = 0`)
	for i, l := range looks {
		if faults := l.audit(t, tab); len(faults) > 0 {
			t.Errorf("%s, %v: %q", name, l, faults)
		}
		if *allShots && i < 4 {
			shoot(t, tab, fmt.Sprintf("%s-%d-%s", name, l.width, l.scheme))
		} else if documented[name] == l {
			shoot(t, tab, name)
		}
	}
	reviewed[name] = true
}

// reviewed has the names of the pages that any test has reviewed.
var reviewed = map[string]bool{}

// In no state and no look does text overlap, leave its box, or lack contrast.
func TestEveryState(t *testing.T) {
	t.Run("lone host", loneHost)
	t.Run("cards", cardsOfAHost)
	t.Run("plain keys", hostWithPlainKeys)
	t.Run("three hosts", threeHosts)
	t.Run("scenes", func(t *testing.T) {
		a := play(t)
		tab, mux := tab(t), http.NewServeMux()
		url := serve(t, mux)
		for _, name := range slices.Sorted(maps.Keys(a)) {
			mux.Handle("/"+name, a[name])
			must(t, chromedp.Do(tab, chromedp.Navigate(url+"/"+name)))
			holdStill(t, tab)
			review(t, tab, name)
		}
	})
	t.Logf("%d pages in %d looks", len(reviewed), len(looks))
	isPartial := t.Failed() || strings.Contains(flag.Lookup("test.run").Value.String(), "/")
	for name := range documented {
		if !reviewed[name] && !isPartial {
			t.Errorf("no scene has shown %s", name)
		}
	}
}

func TestDocsHaveNoOtherPictures(t *testing.T) {
	files, err := os.ReadDir("../../docs/images")
	must(t, err)
	var names []string
	for _, f := range files {
		if strings.HasPrefix(f.Name(), "status-") || strings.HasPrefix(f.Name(), "cluster-") ||
			strings.HasPrefix(f.Name(), "jobs") {
			names = append(names, strings.TrimSuffix(f.Name(), ".png"))
		}
	}
	slices.Sort(names)
	if want := slices.Sorted(maps.Keys(documented)); !slices.Equal(names, want) {
		t.Errorf("the docs have %q, and TestEveryState takes %q", names, want)
	}
}

func TestAuditFindsFaults(t *testing.T) {
	_, h := standalone(t, "n1")
	tab, url := tab(t), serve(t, h)
	for want, style := range map[string]string{
		"overlap": "margin-bottom: -40px", "overflow": "white-space: nowrap; letter-spacing: 3em",
		"contrast": "color: #888",
	} {
		must(t, chromedp.Do(tab, chromedp.Navigate(url)))
		eval[string](t, tab, fmt.Sprintf(`pause.click(), $("h1").style.cssText = %q`, style))
		if got := looks[0].audit(t, tab); !strings.Contains(fmt.Sprint(got), want) {
			t.Errorf("%s: %q", style, got)
		}
	}
}
