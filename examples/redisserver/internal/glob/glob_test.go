package glob

import (
	"strings"
	"testing"
	"time"
)

func TestMatch(t *testing.T) {
	for _, tt := range []struct {
		pattern, text string
		want          bool
	}{
		{"*", "", true}, {"*", "abc", true}, {"", "", true}, {"", "a", false}, {"a", "a", true},
		{"a", "b", false}, {"a*", "abc", true}, {"*c", "abc", true},
		{"a*c", "abbbc", true}, {"a*d", "abbbc", false}, {"h?llo", "hello", true},
		{"h?llo", "hllo", false}, {"h[ae]llo", "hallo", true}, {"h[ae]llo", "hillo", false},
		{"h[^e]llo", "hallo", true}, {"h[^e]llo", "hello", false}, {"h[a-b]llo", "hbllo", true},
		{"h[b-a]llo", "hbllo", true}, {"h[a-b]llo", "hcllo", false},
		{`a\*b`, "a*b", true}, {`a\*b`, "axb", false}, {`a\`, `a\`, true}, {"[", "a", false},
		{"[abc", "b", true}, {`[\]]`, "]", true}, {"**", "x", true},
		{"*a*b*c*", "xxaxxbxxcxx", true}, {"*a*b*c*", "xxaxxcxx", false}, {"?", "\xff", true},
		{"??", "ä", true}, {"[]", "a", false}, {"a**", "a", true},
	} {
		if got := Match([]byte(tt.pattern), []byte(tt.text)); got != tt.want {
			t.Errorf("match(%q, %q) = %v", tt.pattern, tt.text, got)
		}
	}
}

// A pattern that is made to take long does not.
func TestMatchTakesNoTime(t *testing.T) {
	began := time.Now()
	if Match([]byte(strings.Repeat("a*", 50)+"b"), []byte(strings.Repeat("a", 5000))) {
		t.Error("it matches")
	}
	if took := time.Since(began); took > 10*time.Second { // it would be years
		t.Errorf("took %v", took)
	}
}

// slow is what match is, said shorter.
func slow(p, s []byte) bool {
	switch {
	case len(p) == 0:
		return len(s) == 0
	case p[0] == '*':
		return slow(p[1:], s) || len(s) > 0 && slow(p, s[1:])
	case len(s) == 0:
		return false
	}
	width, ok := matchOne(p, s[0])
	return ok && slow(p[width:], s[1:])
}

func FuzzMatch(f *testing.F) {
	f.Add([]byte("a*[b-c]?"), []byte("abcd"))
	f.Add([]byte(`\*[^x]*`), []byte("*yz"))
	f.Add([]byte("[a\\"), []byte("a"))
	f.Fuzz(func(t *testing.T, p, s []byte) {
		if len(p) > 12 || len(s) > 12 {
			return
		}
		if got, want := Match(p, s), slow(p, s); got != want {
			t.Errorf("match(%q, %q) = %v", p, s, got)
		}
	})
}

func TestLiteralPrefix(t *testing.T) {
	for pattern, want := range map[string]string{
		"": "", "*": "", "user:1": "user:1", "user:*:a": "user:", "a?b*": "a", "a[bc]": "a",
		`a\*b`: "a", "\xff\xfe*": "\xff\xfe",
	} {
		if got := LiteralPrefix([]byte(pattern)); string(got) != want {
			t.Errorf("%q begins with %q, want %q", pattern, got, want)
		}
	}
}
