package peers

import "testing"

func FuzzCard(f *testing.F) {
	f.Add([]byte(`{"clients":"127.0.0.1:7001","voters":[{"ID":"n1","Addr":"127.0.0.1:17001"}]}`))
	f.Add([]byte(`{"clients":"x"}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := parseCard(b)
		if err == nil && (c.Clients == "" || len(c.Clients) > 1024) {
			t.Errorf("%+v", c)
		}
	})
}
