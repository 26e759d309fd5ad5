package textfile

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func TestOnlyAMarkChangesTheBytes(t *testing.T) {
	for name, c := range map[string]struct{ content, want string }{
		"empty":            {"", ""},
		"one byte":         {"a", "a"},
		"UTF-8":            {"bär", "bär"},
		"UTF-8 with mark":  {"\xef\xbb\xbfbär", "bär"},
		"UTF-16LE":         {"\xff\xfeb\x00\xe4\x00", "bä"},
		"UTF-16BE":         {"\xfe\xff\x00b\x00\xe4", "bä"},
		"half a character": {"\xff\xfeb\x00\x3d\xd8", "b\ufffd"},
		"no mark":          {"b\x00\xe4\x00", "b\x00\xe4\x00"},
	} {
		if got := Text([]byte(c.content)); got != c.want {
			t.Errorf("%s: Text gives %q, want %q", name, got, c.want)
		}
		got, err := io.ReadAll(NewReader(iotest.OneByteReader(strings.NewReader(c.content))))
		if err != nil || string(got) != c.want {
			t.Errorf("%s: the reader gives %q and %v, want %q", name, got, err, c.want)
		}
	}
}
