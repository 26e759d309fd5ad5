package words

import (
	"math"
	"strings"
	"testing"
	"time"
)

func TestWords(t *testing.T) {
	now := time.Date(2026, 11, 29, 3, 0, 0, 0, time.UTC)
	for _, c := range []struct{ got, want string }{
		{Bytes(0), "0 B"}, {Bytes(1023), "1023 B"}, {Bytes(1024), "1.0 KiB"},
		{Bytes(100 << 10), "100 KiB"}, {Bytes(1 << 20), "1.0 MiB"},
		{Bytes(48 << 20), "48 MiB"}, {Bytes(3 << 40), "3.0 TiB"},
		{Bytes(math.MaxInt64), "8.0 EiB"},
		{Bytes(-1), "–"},
		{Rate(2.5e6), "2.4 MiB/s"},
		{Duration(0), "0 s"}, {Duration(0.02), "20 ms"}, {Duration(1e-9), "1 ms"},
		{Duration(59.9), "59 s"},
		{Duration(60), "1 min 0 s"}, {Duration(3600), "1 h 0 min"}, {Duration(90061), "1 d 1 h"},
		{Duration(-1), "–"}, {Duration(math.NaN()), "–"}, {Duration(math.Inf(1)), "forever"},
		{TimeLeft(0), "less than 1 s left"}, {TimeLeft(61), "1 min 1 s left"},
		{Number(0), "0"}, {Number(999), "999"}, {Number(1000), "1,000"},
		{Number(1234567), "1,234,567"}, {Number(-1), "–"},
		{Count(1, "slot"), "1 slot"}, {Count(16384, "slot"), "16,384 slots"},
		{Age(now, now.Add(-1500*time.Millisecond)), "1 s"},
		{Age(now, now.Add(time.Hour)), "0 s"},
		{Sentence("über alles"), "Über alles."}, {Sentence("Done!"), "Done!"}, {Sentence(""), ""},
		{SlotRanges("0-5,7"), "0-5, 7"},
		{SlotRanges(strings.Repeat("1,", 200) + "2"), strings.Repeat("1, ", 29) + "1, …"},
		{ShortID("ab"), "ab"}, {ShortID("0123456789"), "01234567"},
	} {
		if c.got != c.want {
			t.Errorf("%q, not %q", c.got, c.want)
		}
	}
}
