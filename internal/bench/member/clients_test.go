package member

import "testing"

func TestAllDataIsCoveredOnce(t *testing.T) {
	for name, c := range map[string]struct {
		config     Config
		do         Kind
		step, each int
	}{
		"load":        {Config{Entries: 300}, Load, 1, 1},
		"load alone":  {Config{Entries: 300, Alone: true}, Load, 1, 1},
		"prefixes":    {Config{Entries: 300}, ListAll, 10, 1},
		"tenants":     {Config{Entries: 350, Records: true, Alone: true}, ListAll, perTenant, 1},
		"local reads": {Config{Entries: 300}, ReadAllLocal, 1, Hosts},
	} {
		calls := make([]int, c.config.Entries)
		for c.config.Host = range Hosts {
			for n := 0; ; n++ {
				i, ok := c.config.nthEntry(c.do, n)
				if !ok {
					break
				}
				calls[i]++
			}
		}
		for i, got := range calls {
			want := 0
			if i%c.step == 0 {
				want = c.each
			}
			if got != want {
				t.Fatalf("%s: entry %d gets %d calls, want %d", name, i, got, want)
			}
		}
	}
}

func TestAMeasurementDoesNotRepeatItsWarmUp(t *testing.T) {
	s := &service{}
	warmUp := s.newClient(0, Overwrite).rnd.Uint64()
	s.done++
	if s.newClient(0, Overwrite).rnd.Uint64() == warmUp {
		t.Error("the clients of two orders draw the same keys and values")
	}
}
