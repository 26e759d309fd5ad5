package admin

import (
	"bytes"
	"strings"
	"testing"
)

func TestAWriteWithAnUnknownConditionIsRefused(t *testing.T) {
	for text, good := range map[string]bool{`{"action":"set"}` + "\n": true, "": false, " ": false,
		`{"action":"set","unless":true}`: false, `{"action":"set"`: false} {
		if _, err := ReadRequest[Write](strings.NewReader(text)); (err == nil) != good {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func FuzzQuery(f *testing.F) {
	f.Add([]byte(`{"prefixes":["a3Z0YWJsZS8qL3Iv","a3Y="]}`), []byte("kvtable/users/r/a#"))
	f.Fuzz(func(t *testing.T, text, key []byte) {
		_, _ = ReadRequest[Write](bytes.NewReader(text))
		q, err := ReadRequest[Query](bytes.NewReader(text))
		if err == nil && q.Key == nil && q.Covers(key) && !bytes.HasPrefix(key, q.Common()) {
			t.Fatalf("%q is covered, but does not begin with %q", key, q.Common())
		}
	})
}
