//go:build heavy

package compat

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

// Levels 9 to 11 have changed the form of some keys, or added keys. The tests that open the stores
// from v0.7 on prove that each form is read only if those stores have it.
func TestCompatStoresHaveBothFormsOfKeys(t *testing.T) {
	earlier := []string{
		"scs/shop/earlier-token",
		"kvqueue/bills/u/earlier unique with a lane",
		"kvqueue/bills/k/earlier coalesced with a lane",
		"kvqueue/bills/z/d/",
		"kvqueue/bills/z/c/",
		"kvtable/tickets/i/words/{!+#} ann#", // a text with too many words
	}
	later := []string{
		"scs/shop#/",
		"kvqueue/bills/u/{ann#}\x00later unique with a lane",
		"kvqueue/bills/k/{ann#}\x00later coalesced with a lane",
		"kvqueue/bills/z/d-/",
		"kvqueue/bills/z/c-/",
		"kvtable/tickets/i/words/{bob#}w259#",
	}
	for release, want := range map[Release]struct {
		level    uint32
		prefixes []string
	}{
		"80734032-unraised": {8, earlier},
		"80734032":          {9, slices.Concat(earlier, later)},
		"3797848a-unraised": {9, []string{"kvtable/memos/i/words/"}},
		"3797848a": {10, []string{
			"kvtable/tickets/i/words.rules-2/",
			"kvtable/memos/i/words/",
			"kvtable/memos/i/words.rules-2/",
			"kvtable/memos/m/words.rules-2/!", // a mark
			"kvtable/posts/g/done",
			"kvtable/posts/g/begun",
			"kvtable/drafts/a",
			"kvtable/drafts/p",
		}},
		"5c345e8c-unraised": {10, []string{"kvtable/memos/i/words.rules-2/"}},
		"5c345e8c": {11, []string{
			"kvtable/visits/g/done",
			"kvtable/logins/g/begun",
			"kvtable/streets/g/done",
			"kvqueue/reminders/h/removed",
			"kvqueue/invoices/h/yearly",
		}},
	} {
		for _, name := range []string{"closed", "killed"} {
			was := release.State(t, name)
			if was.Level != want.level {
				t.Errorf("%s/%s is at level %d, not %d", release, name, was.Level, want.level)
			}
			keys := slices.Collect(maps.Keys(was.entries))
			for _, prefix := range want.prefixes {
				begins := func(key string) bool { return strings.HasPrefix(key, prefix) }
				if !slices.ContainsFunc(keys, begins) {
					t.Errorf("%s/%s has no key that begins with %q", release, name, prefix)
				}
			}
		}
	}
}
