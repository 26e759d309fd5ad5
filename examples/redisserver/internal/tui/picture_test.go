package tui

import (
	"encoding/json"
	"strings"
	"testing"
	"time"
)

func TestServerWithoutView(t *testing.T) {
	if err := new(watcher).ask(t.Context(), new(picture), ""); err != nil {
		t.Error(err)
	}
}

func FuzzNode(f *testing.F) {
	f.Add("07c37 127.0.0.1:30004@31004,hostname4 slave e7d1 0 1426238317239 4 connected")
	f.Add("e7d1 127.0.0.1:30001@31001,,node=n1 myself,master - 0 0 1 connected 0-5460 5462")
	f.Fuzz(func(t *testing.T, line string) {
		n, err := ParseNode(line)
		if err == nil && n.id == "" {
			t.Errorf("%+v", n)
		}
	})
}

func FuzzReport(f *testing.F) {
	f.Add([]byte(`{"quorum":{"leader":"\u0007"},"problems":[{"text":"\u001b[2J","command":"\r"}]}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		p := picture{cluster: map[string]string{}}
		if json.Unmarshal(b, &p.report) != nil {
			return
		}
		for _, l := range strings.Split(p.render(time.Now()), "\n") {
			if printable(l) != l || len([]rune(l)) > columns && !strings.HasPrefix(l, "    ") {
				t.Errorf("not fit for a terminal: %q", l)
			}
		}
	})
}
