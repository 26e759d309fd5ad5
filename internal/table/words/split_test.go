package words

import (
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

var examples = map[string]string{
	"":                              "",
	" ,-#{ ™ 👍🏽 \u0301":             "",
	"INV-2027/20_a4, O'Brien":       "inv 2027 20 a4 o brien",
	"O’Brien Oʼzbek Hawaiʻi":        "o brien o zbek hawai i",
	"Café CAFE\u0301 Straße STRAẞE": "cafe cafe strasse strasse",
	"ﬁle ＦＩＬＥ 𝐅𝐢𝐥𝐞 m² CO₂ 1½ ①st":                       "file file file m2 co2 1 1 2 1 st",
	"Yılmaz YILMAZ İstanbul Işık Əliyev":                "yilmaz yilmaz istanbul isik eliyev",
	"Łódź Søren Đà Nẵng Ħamrun":                         "lodz soren da nang hamrun",
	"Æsir Œuvre Þórður Ŋɔɛ Ǿ":                           "aesir oeuvre thordur noe o",
	"ΣΟΦΌΣ σοφός ᾠδή Ёж":                                "σοφοσ σοφοσ ωδη еж",
	"שָׁלוֹם مُحَمَّد محـــمد أحمد":                     "שלום محمد محمد احمد",
	"علی علي ۱۲۳ ١٢٣ १२३":                               "علي علي 123 123 123",
	"फूल फल ปู ปี":                                      "फूल फल ปู ปี",
	"ビザ ヒ\u309aサ\u3099 ﾋﾟｻﾞ コーヒー":                       "ビザ ピザ ピザ コーヒー",
	"한국 \u1112\u1161\u11ab 하\u11ab":                     "한국 한 한",
	"\u0e1b\u0e48\u0e39":                                "\u0e1b\u0e39\u0e48", // the tone comes first
	"Acme™ №123 AcmeⓇ ℹ️Info 5㎏":                        "acme 123 acme info 5",
	"Ge\u00adsamt pass\u2060word ශ්\u200dරී ไป\u200bมา": "gesamt password ශ්රී ไป มา",
	"新しいiPhone15を注文 订单号12345已 ⼭":                        "新 しい iphone15 を 注文 订单号 12345 已 山",
	"a\xffb": "a b",
	// The first is of Unicode 15.1, and the others are of no version yet.
	"王\U0002ebf0明 ab\U00050000\U00050001cd": "王\U0002ebf0明 ab \U00050000\U00050001 cd",
	strings.Repeat("Ab", 30):                strings.Repeat("ab", 20),
	strings.Repeat("ｶﾞ", 500) + " é":        strings.Repeat("ガ", 40) + " e",
}

func TestWords(t *testing.T) {
	for text, want := range examples {
		if got := strings.Join(Words(text), " "); got != want {
			t.Errorf("%q has the words %q, want %q", text, got, want)
		}
	}
}

func FuzzWords(f *testing.F) {
	for text := range examples {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		words := Words(text)
		if slow := Words(text + "\u2003"); !slices.Equal(words, slow) {
			t.Errorf("got %q, and without the short cut for ASCII %q", words, slow)
		}
		for _, word := range words {
			length := utf8.RuneCountInString(word)
			isEscaped := func(r rune) bool {
				return r < utf8.RuneSelf && (r < 'a' || r > 'z') && (r < '0' || r > '9')
			}
			if length == 0 || length > maxLength || strings.ContainsFunc(word, isEscaped) {
				t.Errorf("%q cannot be a part of a key", word)
			}
			if again := Words(word); !slices.Equal(again, []string{word}) {
				t.Errorf("the word %+q has the words %+q", word, again)
			}
		}
	})
}

func BenchmarkWords(b *testing.B) {
	for b.Loop() {
		Words("Café Łódź σοφός फूल फल ビザ コーヒー 한국 订单号12345")
	}
}

// A program pays this once, for its first text beyond ASCII.
func BenchmarkParseTable(b *testing.B) {
	for b.Loop() {
		parseTable()
	}
}
