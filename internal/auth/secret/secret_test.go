package secret

import (
	"fmt"
	"strings"
	"testing"
)

const one, two = "5f0c9a17e2b84d635f0c9a17e2b84d63", "yB1Oegnz+iXIHU56/fO2JcgdTnoJ87YlyB1OegnztiU="

func parse(t *testing.T, text string) List {
	t.Helper()
	l, err := Parse(text)
	if err != nil {
		t.Fatalf("%q: %v", text, err)
	}
	return l
}

// Releases find each other only while these stay. The values are those of `openssl kdf`.
func TestDerivationNeverChanges(t *testing.T) {
	key := parse(t, one).Keys[0]
	if got := fmt.Sprintf("%x", key.Authority().Seed()); got != ""+
		"b6f2287a999c6cc27c795340fd771e2d7723550a8f37fdda6a0fd132f37da5ae" {
		t.Errorf("the authority's seed is %s", got)
	}
	if got := key.Token(); got != "hessonite-secret-ff6a2ae1-"+
		"80d6df288973edf598aa930f03f58f023e78b5f990afb6691338eb6d174dc054" {
		t.Errorf("the token is %s", got)
	}
	if got := FingerprintIn(key.Token()); got != key.Fingerprint {
		t.Errorf("the token has the fingerprint %q", got)
	}
}

func TestSecretsAsPeoplePasteThem(t *testing.T) {
	both := one + "," + two
	want := parse(t, both).Fingerprints()
	for _, text := range []string{
		both + "\n", both + "\r\n", " \t" + both + "\u00a0", `"` + both + `"`, "'" + both + "'\n",
		one + ", " + two, one + " ,\n" + two, `"` + one + `", "` + two + `"`, "“" + both + "”",
		"`" + both + "`", "\ufeff" + both, both + "\u200b",
		"\xff\xfe" + strings.Join(strings.Split(both+"\r\n", ""), "\x00") + "\x00",
	} {
		if l := parse(t, text); l.Fingerprints() != want || l.TakesPlain {
			t.Errorf("%q: %+v", text, l)
		}
	}
	for text, want := range map[string]string{
		"": "0 false false", " \n": "0 false false", `""`: "0 false false",
		"plaintext": "0 true true", " Plaintext, " + one: "1 true true", one + ",plaintext\n": "1 false true",
	} {
		l := parse(t, text)
		if got := fmt.Sprint(len(l.Keys), l.DialsPlain, l.TakesPlain); got != want {
			t.Errorf("%q: %s, want %s", text, got, want)
		}
	}
}

func TestMistakesAreNamedAndNotShown(t *testing.T) {
	for text, want := range map[string]string{
		one[:31]:                                 "entry 1 of 1 has fewer than 32",
		"plain," + one:                           "not the word plaintext",
		"plaintext,":                             "entry 2 of 2 is empty",
		"," + one:                                "entry 1 of 2 is empty",
		one + " " + two:                          "white space inside",
		one + "\n" + two:                         "white space inside",
		"plaintext;" + one:                       "put commas",
		Variable + "=" + one:                     "give only the value",
		one + `\n`:                               "other characters",
		"${THE_SECRET_OF_THE_CLUSTER_OF_ORDERS}": "other characters",
		strings.Join(strings.Split(one, ""), "\x00"): "UTF-8",
		strings.Repeat(one, 200):                     "more than 4096 bytes",
	} {
		_, err := Parse(text)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), one[:4]) {
			t.Errorf("%.80q: %v, want %q", text, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("plaintext, '" + one + "'\n")
	f.Fuzz(func(t *testing.T, text string) {
		l, err := Parse(text)
		if err != nil && (l.TakesPlain || l.Keys != nil) || l.DialsPlain && !l.TakesPlain ||
			len(l.Keys)*minLength > len(text) {
			t.Errorf("%+v, %v", l, err)
		}
	})
}
