package format

import (
	"bytes"
	"testing"
)

func FuzzDecodeOrder(f *testing.F) {
	f.Add(Order{Action: Edit, ID: "a#", Was: "0 00", Value: "{}", References: []string{"r"}}.Encode())
	f.Add([]byte(`{"action":"delete","id":"a#"}`))
	f.Fuzz(func(t *testing.T, value []byte) {
		o, ok := DecodeOrder(value)
		if !ok {
			return
		}
		if back, ok := DecodeOrder(o.Encode()); !ok || !bytes.Equal(back.Encode(), o.Encode()) {
			t.Errorf("%+v comes back as %+v", o, back)
		}
	})
}

func TestAnOrderOfALaterReleaseIsNotUnderstood(t *testing.T) {
	for _, value := range []string{`{"action":"move","id":"a#"}`,
		`{"action":"delete","id":"a#","dry_run":true}`} {
		if _, ok := DecodeOrder([]byte(value)); ok {
			t.Errorf("%s was understood", value)
		}
	}
}
