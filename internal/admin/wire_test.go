package admin

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"strings"
	"testing"
)

func TestBadOrdersAreRefused(t *testing.T) {
	for _, text := range []string{"", "[]", `{"name":1}`, `{"name":"reset"}{}`, `{"unless":true}`,
		"{}" + strings.Repeat(" ", MaxOrder)} {
		if _, err := ReadOrder(strings.NewReader(text)); err == nil {
			t.Errorf("%.30q was read", text)
		}
	}
	if _, err := ReadOrder(rand.Reader); err == nil {
		t.Error("an endless order was read")
	}
}

func FuzzReadOrder(f *testing.F) {
	f.Add([]byte(`{"name":"split","value":"0-8191","to":["n2"],"force":true,"basis":"ab"}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		o, err := ReadOrder(bytes.NewReader(b))
		first, _ := json.Marshal(o)
		if err != nil || len(first) > MaxOrder {
			return
		}
		o, err = ReadOrder(bytes.NewReader(first))
		if second, _ := json.Marshal(o); err != nil || !bytes.Equal(first, second) {
			t.Fatalf("%s became %s: %v", first, second, err)
		}
	})
}
