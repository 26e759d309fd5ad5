package source

import (
	"bytes"
	"strings"
	"testing"

	"github.com/hessonite/kv/internal/admin"
)

func TestOrdinaryTextStaysText(t *testing.T) {
	for value, want := range map[string]string{
		"山田\u3000太郎": "山田\u3000太郎", "12\u00a0€ & <b>": "12\u00a0€ & <b>",
		"👩\u200d💻": "👩\u200d💻", "a\r\nb": `a\r\nb`, "a\u202e\u009b\x7f": `a\u202e\u009b\u007f`,
		strings.Repeat("\x00", 9): `_base64":"AAAAAAAAAAAA`, "\xff": `_base64":"/w==`,
	} {
		var file bytes.Buffer
		var back collected
		_ = WriteLine(&file, admin.Entry{Key: []byte("k"), Value: []byte(value)}, true)
		if got := file.String(); !strings.HasSuffix(got, want+"\"}\n") {
			t.Errorf("%q: got %s, want %s", value, got, want)
		} else if err := Lines(&file, &back); err != nil || string(back.entries[0].Value) != value {
			t.Errorf("%q: got %+v back, %v", value, back, err)
		}
	}
}

func TestTheZeroTimeOfGoIsNoExpiry(t *testing.T) {
	var got collected
	err := Lines(strings.NewReader(`{"key":"a","value":"","expires":"0001-01-01T00:00:00Z"}`), &got)
	if err != nil || got.entries[0].Expires != 0 {
		t.Errorf("got %+v, %v", got, err)
	}
}

// DuckDB writes each column into each line.
func TestFieldsWithNullAreIgnored(t *testing.T) {
	const file = `{"export":"begin","key":null,"value":null,"indexes":null,"entries":null}
{"export":null,"key":"a","value":"<null>","value_base64":null,"indexes":null,"entries":null}
{"export":"end","key":null,"value":null,"indexes":null,"entries":1}
`
	var got collected
	err := Lines(strings.NewReader(file), &got)
	if err != nil || len(got.entries) != 1 || string(got.entries[0].Value) != "<null>" {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestExportsOfDatabasesWorkOrGetTheirCause(t *testing.T) {
	for file, want := range map[string]string{
		`[{"key":"a","value":"1"},` + "\n" + `{"key":"b","value":"2"}]`: "jq -c '.[]'",
		"[" + strings.Repeat(`{"key":"a","value":"1"},`, 100_000):       "jq -c '.[]'",
		`{"key":"d","value_base64":"\\x00ff"}`:                          "not valid base64",
		`{"key":"e","value":"say \\"hi\\""}`:                            "doubled backslashes",
	} {
		err := Lines(strings.NewReader(file), new(collected))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.50s: got %v, want %q", file, err, want)
		}
	}
	var got collected
	const hours = `{"key":"c","value":"1","expires":"1970-01-01 02:00:02.025+02"}`
	if err := Lines(strings.NewReader(hours), &got); err != nil || got.entries[0].Expires != 2025 {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestOtherFilesOfKvctlAreNamed(t *testing.T) {
	for file, want := range map[string]string{
		"\ufeff(key),ID\r\nkvtable/t/r/a#,a\r\n": "scan -csv",
		"(key);ID\n":                             "scan -csv",
		`"(key)","ID"` + "\n":                    "scan -csv",
		`{"ID":"s","City":null}`:                 "export -records",
		`{"Key":7,"Name":"a"}`:                   "export -records",
		"hessckpt\x00\x00":                       "-backup",
		"age-encryption.org/v1\n":                "-decrypt",
		`{"key":"a","value":"b","ttl":1}`:        `unknown field "ttl"`,
		`{"key":"a","value":null,"other":null}`:  `needs either "value"`,
	} {
		err := Lines(strings.NewReader(file), new(collected))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", file, err, want)
		}
	}
}
