package kvarchive

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/hessonite/kv"
)

// ParseTime reads a time for Find, as people write it:
//
//	latest
//	5m ago, 1h30m ago, 3d ago
//	2027-01-31T14:05Z, 2027-01-31 15:05:30 +0100, 2027-01-31 14:05:00 +0000 UTC
//
// A time needs its zone, as UTC or as an offset. A guess would restore the data of another hour,
// unnoticed. The error matches kv.ErrInvalid.
func ParseTime(text string) (time.Time, error) {
	if text = strings.TrimSpace(text); text == "latest" {
		return time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC), nil
	}
	if span, ok := strings.CutSuffix(text, " ago"); ok {
		if days, err := strconv.ParseUint(strings.TrimSuffix(span, "d"), 10, 16); err == nil &&
			strings.HasSuffix(span, "d") {
			span = fmt.Sprint(24*days, "h")
		}
		if d, err := time.ParseDuration(span); err == nil && d >= 0 {
			return time.Now().Add(-d), nil
		}
	}
	form := regexp.MustCompile(
		`^(\S{10})[T ]([\d:.]+) ?(?:Z|UTC|([+-][\d:]+)(?: [A-Z+\-\d]{3,5})?)$`)
	if m := form.FindStringSubmatch(text); m != nil {
		zone := strings.Replace(m[3], ":", "", 1)
		if zone == "" {
			zone = "Z"
		}
		for _, layout := range []string{"15:04:05Z0700", "15:04Z0700", "15:04:05Z07", "15:04Z07"} {
			if t, err := time.Parse("2006-01-02T"+layout, m[1]+"T"+m[2]+zone); err == nil {
				return t, nil
			}
		}
	}
	return time.Time{},
		fmt.Errorf(`%w: a time is "latest", a span such as "5m ago", or a date and `+
			"time with its zone, such as 2027-01-31T14:05Z or 2027-01-31T15:05:30+01:00",
			kv.ErrInvalid)
}
