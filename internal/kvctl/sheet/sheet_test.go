package sheet

import (
	"encoding/csv"
	"errors"
	"strings"
	"testing"
)

func TestTextStaysText(t *testing.T) {
	for _, text := range []string{"=1+1", "+49 30 123", "-x", "@SUM(A1)", "\t=1", " =1", "＝1",
		"'a", "00123", "1e5", "1/2", "3.10", "12:30 PM", "MARCH1", "1. Okt", "2027-01-31", "$5",
		"(5)", "50%", "TRUE", "#N/A"} {
		if got := asText(text); got != "'"+text {
			t.Errorf("%q: got %q, want an apostrophe in front", text, got)
		}
	}
	for _, text := range []string{"", "Smith & Sons", "12 Main Street", "ann7@example.com", "May",
		"2027-01-31T14:05:00Z", "list:\n- a", "山田\u3000太郎", "a;b",
		"Smith, -5 (or more)", "a;=b|c", "a\n@b (c)"} {
		if got := asText(text); got != text {
			t.Errorf("%q: got %q, want it unchanged", text, got)
		}
	}
	for text, want := range map[string]string{"a\x1b[2J": `"a\u001b[2J"`} {
		if got := asText(text); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func written(t *testing.T, room int, records ...string) string {
	var file strings.Builder
	w := NewWriter(&file, ',')
	w.room = room
	for _, record := range records {
		if row, isJSON := Fields("(value)", []byte(record)); isJSON {
			if err := w.Write(row); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return strings.TrimPrefix(file.String(), "\ufeff")
}

func TestEveryFieldGetsIntoTheFile(t *testing.T) {
	records := []string{`{"b":-1.5,"a":null}`, `{"a":1234567890123456789,"=c":["\u0026",1]}`, `"x"`}
	for room, want := range map[int]string{
		heldBytes: "b,a,'=c,(value)\n-1.5,,,\n" + `,'1234567890123456789,"[""&"",1]",` + "\n,,,x\n",
		1: "b,a,(more)\n-1.5,,\n" + `,'1234567890123456789,"{""=c"":[""&"",1]}"` + "\n" +
			`,,"{""(value)"":""x""}"` + "\n",
	} {
		if got := written(t, room, records...); got != want {
			t.Errorf("room %d: got\n%swant\n%s", room, got, want)
		}
	}
}

func TestNoSeparatorSplitsAText(t *testing.T) {
	got := written(t, heldBytes, `{"a;b":"hi;=1+1;","c":"hi\t=2","d":"hi,=3","e":"hi =4"}`)
	const want = `"a;b",c,d,e` + "\n" + `"hi;=1+1;","hi` + "\t" + `=2","hi,=3",hi =4` + "\n"
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestTheExactFormChangesNothing(t *testing.T) {
	var file strings.Builder
	w := NewWriter(&file, ';')
	w.Exact = true
	row, _ := Fields("(value)", []byte(`{"=a":"007","b":"","c":null,"d":12345678901234567890,`+
		`"e": {"z":1.0,"a":["\u0026"]},"f":"\u001b\"\r\n","g":true}`))
	if err := errors.Join(w.Write(row), w.Close()); err != nil {
		t.Fatal(err)
	}
	const want = `"=a";"b";"c";"d";"e";"f";"g"` + "\n" +
		`"007";"";;12345678901234567890;"{""z"":1.0,""a"":[""\u0026""]}";` + "\"\x1b\"\"\r\n\";true\n"
	if file.String() != want {
		t.Errorf("got\n%swant\n%s", &file, want)
	}
}

func FuzzFields(f *testing.F) {
	f.Add(`{"=a":"=b","c":{"d":"\n@e()"}}`)
	f.Fuzz(func(t *testing.T, record string) {
		rows, err := csv.NewReader(strings.NewReader(written(t, heldBytes, record))).ReadAll()
		if err != nil {
			t.Fatal(err)
		}
		for _, row := range rows {
			for _, cell := range row {
				if strings.IndexAny(cell, "=+@") == 0 {
					t.Fatalf("got the formula %q", cell)
				}
			}
		}
	})
}
