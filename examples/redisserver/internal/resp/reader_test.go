package resp

import (
	"bytes"
	"io"
	"reflect"
	"strings"
	"testing"
	"testing/iotest"
)

// What a client has sent in the past costs nothing, whatever came behind it.
func TestKeptMemory(t *testing.T) {
	many := "*100000\r\n" + strings.Repeat("$1\r\nx\r\n", 100000)
	for name, sent := range map[string]string{
		"words in a line": strings.Repeat("x ", 32000) + "\r\n", "words": many,
		"words, and more": many + "*",
		"lines behind a large word": "*1\r\n$900000\r\n" + strings.Repeat("x", 900000) + "\r\n" +
			strings.Repeat("ping\r\n", 100000),
		"a large word, and more": "*1\r\n$9000000\r\n" + strings.Repeat("x", 9000000) +
			"\r\n*2\r\n$1\r\nx\r\n",
	} {
		r := NewReader(io.MultiReader(strings.NewReader(sent), strings.NewReader("x")))
		for r.Receive() == nil {
			for words := [][]byte{nil}; words != nil; {
				var err error
				if words, err = r.Command(false); err != nil {
					t.Fatalf("%s: %v", name, err)
				}
			}
		}
		kept := cap(r.buf) + cap(r.text) + 24*cap(r.words) + 8*cap(r.spans)
		if kept > KeptBuffer+MaxLine+32*keptWords || cap(r.text) > MaxLine {
			t.Errorf("%s: %d bytes are kept", name, kept)
		}
	}
}

func FuzzRequests(f *testing.F) {
	f.Add([]byte("*2\r\n$3\r\nget\r\n$1\r\na\r\n"), true)
	f.Add([]byte("set 'a' \"\\x41\"\r\n*0\r\n*1\r\n$9223372036854775807\r\n"), false)
	f.Fuzz(func(t *testing.T, b []byte, unauth bool) {
		all, err := commandsIn(bytes.NewReader(b), unauth)
		total := 0
		for _, words := range all {
			for _, w := range words {
				total += len(w)
			}
			if len(words) == 0 || total > len(b) ||
				unauth && len(b) > 0 && b[0] == '*' && len(words) > MaxLine {
				t.Errorf("%d words, %d bytes of %d", len(words), total, len(b))
			}
		}
		again, err2 := commandsIn(iotest.OneByteReader(bytes.NewReader(b)), unauth)
		if !reflect.DeepEqual(all, again) || err != err2 {
			t.Errorf("in one go %q, %v; byte by byte %q, %v", all, err, again, err2)
		}
	})
}

// commandsIn are the commands that come, to the end or a fault.
func commandsIn(in io.Reader, unauth bool) (all [][]string, err error) {
	r := NewReader(in)
	for r.Receive() == nil {
		for {
			words, err := r.Command(unauth)
			if err != nil {
				return all, err
			}
			if words == nil {
				break
			}
			var of []string
			for _, w := range words {
				of = append(of, string(w))
			}
			all = append(all, of)
		}
	}
	return all, nil
}
