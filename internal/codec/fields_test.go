package codec

import (
	"errors"
	"testing"
)

func TestTextUpTo(t *testing.T) {
	for limit, want := range map[int]string{3: "abc", 2: ""} {
		d := Decoder{B: []byte("\x03abc")}
		got := d.TextUpTo(limit)
		if err := d.End(); got != want || errors.Is(err, ErrMalformed) != (want == "") {
			t.Errorf("limit %d: %q, %v", limit, got, err)
		}
	}
}

func TestVarint(t *testing.T) {
	d := Decoder{B: []byte{3, 0x80}}
	if got := d.Varint(); got != -2 || d.Err != nil {
		t.Errorf("got %d, %v", got, d.Err)
	}
	if got := d.Varint(); got != 0 || !errors.Is(d.Err, ErrMalformed) {
		t.Errorf("a number that is cut short: %d, %v", got, d.Err)
	}
}
