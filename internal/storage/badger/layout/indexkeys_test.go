package layout

import "testing"

func TestBehind(t *testing.T) {
	for prefix, want := range map[string]string{
		"\x80\x00": "\x80\x01", "\x91\xd1": "\x91\xd2", "\x80\xff\xff": "\x81", "\x80\xff": "\x81",
		"\x80a\xff": "\x80b",
	} {
		if got := string(PrefixEnd([]byte(prefix))); got != want {
			t.Errorf("behind %q lies %q, want %q", prefix, got, want)
		}
	}
}
