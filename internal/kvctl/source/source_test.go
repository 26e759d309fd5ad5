package source

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"io"
	"reflect"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"

	"github.com/hessonite/kv/internal/admin"
)

type collected struct {
	entries []admin.Entry
	lacks   int
}

func (c *collected) Put(e admin.Entry) error { c.entries = append(c.entries, e); return nil }
func (c *collected) BeginExport() error      { return nil }
func (c *collected) LeaveOut([]byte, string) { c.lacks++ }
func (c *collected) Lacks(string)            { c.lacks++ }

func inUTF16(order binary.AppendByteOrder, s string) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune(s)) {
		b = order.AppendUint16(b, unit)
	}
	return string(b)
}

func TestFilesAsPeopleSaveThem(t *testing.T) {
	const one = `{"key":"grün😀","value":"a\r\nb"}`
	const two = `{"key_base64":"AP8=","value":"","expires":"1970-01-01T01:00:01+01:00"}`
	want := []admin.Entry{{Key: []byte("grün😀"), Value: []byte("a\r\nb")},
		{Key: []byte{0, 255}, Value: []byte{}, Expires: 1000}}
	var packed bytes.Buffer
	z := gzip.NewWriter(&packed)
	_, _ = io.WriteString(z, one+"\n"+two)
	_ = z.Close()
	for name, file := range map[string]string{
		"LF":          one + "\n" + two + "\n",
		"CRLF":        one + "\r\n" + two + "\r\n\x1a",
		"other time":  one + "\n" + strings.NewReplacer("01T", "01 ", "+01:", "+01").Replace(two),
		"CR":          one + "\r" + two,
		"empty lines": "\n \t\r\n" + one + "  \n\n\n  " + two + "\n\n",
		"joined":      "\ufeff" + one + "\n\ufeff" + two,
		"UTF-16":      inUTF16(binary.LittleEndian, "\ufeff"+one+"\r\n"+two+"\r\n"),
		"UTF-16 BE":   inUTF16(binary.BigEndian, "\ufeff"+one+"\n"+two),
		"gzip":        packed.String(),
	} {
		var got collected
		err := Lines(iotest.OneByteReader(strings.NewReader(file)), &got)
		if err != nil || !reflect.DeepEqual(got.entries, want) {
			t.Errorf("%s: %v, %v", name, got.entries, err)
		}
	}
}

func TestNoCharacterIsReplacedInSilence(t *testing.T) {
	const begin, end = `{"key":"a","value":"`, `"}` + "\n"
	wide := func(text string) string { return inUTF16(binary.LittleEndian, text) }
	for name, c := range map[string]struct{ file, says string }{
		"half a character": {wide("\ufeff\n"+begin) + "\x3d\xd8" + wide(end),
			"line 2: it has half"},
		"no mark":           {wide(begin + end), "without a byte-order mark"},
		"Latin-1 with mark": {"\ufeff" + begin + "\xe4" + end, "not UTF-8"},
		"U+FFFD in UTF-8":   {"\ufeff" + begin + "\ufffd" + end, ""},
		"U+FFFD as escape":  {wide("\ufeff" + begin + `\ufffd` + end), ""},
	} {
		var got collected
		err := Lines(strings.NewReader(c.file), &got)
		if (c.says == "" && (err != nil || string(got.entries[0].Value) != "\ufffd")) ||
			(c.says != "" && (len(got.entries) > 0 || !strings.Contains(fmt.Sprint(err), c.says))) {
			t.Errorf("%s: got %v and %v, want %q", name, got.entries, err, c.says)
		}
	}
}

func TestBadLinesAreNamed(t *testing.T) {
	for line, says := range map[string]string{
		`{"key":"a"}`: `either "value"`, `{"key":"a","value":null}`: `either "value"`,
		`{"key":"a","key_base64":"YQ==","value":""}`: `either "key"`,
		`{"key":"a","value":{}}`:                     `"value" cannot be`,
		`{"key":"a","value":"","ttl":5}`:             `"ttl"`,
		`{"key_base64":"*","value":""}`:              "base64",
		`{"key":"a","value":"","expires":"2027-01"}`: "not a time",
		`{"key":"a","deleted":true}`:                 "a deletion",
		`{"key":"\ufffd","value":"\ud800"}`:          "half of",
		`{"key":"\ud800","value":""}`:                "half of",
		"{\"key\":\"gr\xfcn\",\"value\":\"\"}":       "not UTF-8",
		`{"key":"a","value":""}{"key":"b"}`:          "one whole", `{"key":"a","val`: "one whole",
		"[": "JSON array", "key,value": "one whole",
	} {
		var got collected
		err := Lines(strings.NewReader("\r\n"+`{"key":"a","value":""}`+"\r\r\n"+line+"\n"), &got)
		if len(got.entries) != 1 || err == nil || !strings.HasPrefix(err.Error(), "line 4: ") ||
			!strings.Contains(err.Error(), says) {
			t.Errorf("%s: %v", line, err)
		}
	}
	if Lines(rand.Reader, &collected{}) == nil || Etcd(rand.Reader, 0, &collected{}) == nil {
		t.Error("endless noise was read")
	}
}

const etcdAnswer = `{"header":{"revision":3},"kvs":[{"key":"YQ==","value":"Yg=="},` +
	`{"key":"Yw==","lease":7587869470134593543}],"count":2}`

func TestEtcdFiles(t *testing.T) {
	var got collected
	file := inUTF16(binary.LittleEndian, "\ufeff"+etcdAnswer+"\r\n"+`{"header":{}}`+etcdAnswer)
	if err := Etcd(strings.NewReader(file), 0, &got); err != nil || len(got.entries) != 2 ||
		string(got.entries[1].Value) != "b" || got.lacks != 2 {
		t.Errorf("%+v, %v", got, err)
	}
	for i := range len(etcdAnswer) {
		if Etcd(strings.NewReader(etcdAnswer[:i]), 0, &got) == nil {
			t.Errorf("%q was read as a whole file", etcdAnswer[:i])
		}
	}
	if Etcd(strings.NewReader(`{"key":"a","value":"b"}`), 0, &got) == nil {
		t.Error("an export was read as an empty etcd")
	}
}

func FuzzLines(f *testing.F) {
	f.Add([]byte(`{"key":"a","value":"b","indexes":{"1":"x"}}`), []byte("\xff\u2028<"))
	f.Fuzz(func(t *testing.T, a, b []byte) {
		_ = Lines(bytes.NewReader(a), &collected{})
		var file bytes.Buffer
		var got collected
		_ = WriteLine(&file, admin.Entry{Key: a, Value: b}, true)
		if line := bytes.TrimSuffix(file.Bytes(), []byte("\n")); bytes.ContainsFunc(line, Steers) {
			t.Fatalf("%q would steer a terminal", &file)
		}
		err := Lines(&file, &got)
		if err != nil || !bytes.Equal(got.entries[0].Key, a) ||
			!bytes.Equal(got.entries[0].Value, b) {
			t.Fatalf("%v, %v", got, err)
		}
	})
}

func FuzzEtcd(f *testing.F) {
	f.Add([]byte(etcdAnswer))
	f.Fuzz(func(t *testing.T, b []byte) {
		var got collected
		if Etcd(bytes.NewReader(b), 0, &got) == nil && len(b) == 0 {
			t.Fatal("nothing was read as a whole file")
		}
	})
}

func FuzzRedis(f *testing.F) {
	f.Add([]byte("*2\r\n$1\r\n0\r\n*1\r\n$1\r\na\r\n:1\r\n+string\r\n:-1\r\n$1\r\nb\r\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		var got collected
		c := resp{bufio.NewReader(bytes.NewReader(b)), bufio.NewWriter(io.Discard)}
		_ = redisKeys{c, minAsk}.copyAll(&got)
		for _, e := range got.entries {
			if !bytes.Contains(b, e.Key) ||
				!bytes.Contains(b, e.Value[:min(len(e.Value), minAsk)]) {
				t.Fatalf("%+v was made up", e)
			}
		}
	})
}
