package format

import (
	"testing"
	"time"
)

func FuzzMigrations(f *testing.F) {
	f.Add([]byte(`[{"name":"a","after":"YQ==","last":"Yg==","records":1,"expected":3,"worked":5}]`))
	f.Add([]byte(`[{"name":"a b"}]`))
	f.Add([]byte(`null`))
	f.Fuzz(func(t *testing.T, value []byte) {
		l := Layout{Prefix: Root + "t/"}
		var all, back Migrations
		if all.Decode(l, l.BegunMigrations(), value) != nil {
			return
		}
		if err := back.Decode(l, l.BegunMigrations(), EncodeMigrations(all.Begun)); err != nil {
			t.Fatalf("%q does not come back: %v", value, err)
		}
		for _, m := range all.Begun {
			if !IsName(m.Name) || !back.Named(m.Name).HasRangeOf(all.Named(m.Name)) {
				t.Fatalf("%q is %+v, and comes back as %+v", value, all, back)
			}
		}
	})
}

func TestTheTimeThatAMigrationHasLeft(t *testing.T) {
	for want, m := range map[time.Duration]Migration{
		-1:              {Records: 10, Worked: time.Second},
		0:               {Records: 10, Expected: 9, Worked: time.Second},
		3 * time.Second: {Records: 10, Expected: 40, Worked: time.Second},
	} {
		if got := m.Left(); got != want {
			t.Errorf("%+v has %v left, want %v", m, got, want)
		}
	}
}
