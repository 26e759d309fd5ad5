package kvtable

import (
	"strings"
	"testing"
)

// These are the words of v0.7 as Go 1.26 builds it, with their faults.
func TestTheOldWordsNeverChange(t *testing.T) {
	for text, want := range map[string]string{
		"Café STRAẞE ＦＩＬＥ O’Brien ΣΟΦΌΣ": "cafe strasse file o brien σοφοσ",
		"Łódź Acme™ Ge\u00adsamt फूल":    "łodz acmetm ge samt फल",
		"王\U0002ebf0明 a\U0001ccd6b":      "王 明 a b", // of Unicode 15.1 and 16
		"a\U0001171eb":                   "ab",
	} {
		if got := strings.Join(wordsOf(text), " "); got != want {
			t.Errorf("%q has the words %q, want %q", text, got, want)
		}
	}
}
