package rawqueue

import (
	"strings"
	"testing"
	"time"
)

func TestCronPeriods(t *testing.T) {
	const layout = "2006-01-02T15:04"
	for _, c := range []struct{ cron, zone, times string }{ // in UTC; the first is the start
		{"0 9 1 * *", "Europe/Berlin", "2027-02-01T08:00 2027-03-01T08:00 2027-04-01T07:00"},
		// Half past two is skipped in spring, and comes twice in autumn.
		{"30 2 * * *", "Europe/Berlin", "2027-03-27T01:30 2027-03-28T01:00 2027-03-29T00:30"},
		{"30 2 * * *", "Europe/Berlin", "2027-10-30T00:30 2027-10-31T00:30 2027-11-01T01:30"},
		{"30 2 * * *", "Europe/Berlin", "2027-10-31T01:10 2027-11-01T01:30"},
		{"*/30 * * * *", "Europe/Berlin", "2027-03-28T00:30 2027-03-28T01:00 2027-03-28T01:30"},
		{"30 * * * *", "Europe/Berlin", "2027-10-30T23:30 2027-10-31T00:30 2027-10-31T01:30 " +
			"2027-10-31T02:30"},
		{"@hourly", "Europe/Berlin", "2027-10-31T00:00 2027-10-31T01:00 2027-10-31T02:00"},
		{"@daily", "America/Santiago", "2024-09-07T04:00 2024-09-08T04:00 2024-09-09T03:00"},
		{"15 2 * * *", "Australia/Lord_Howe", "2027-10-01T15:45 2027-10-02T15:30 2027-10-03T15:15"},
		{"0 12 * * *", "Pacific/Apia", "2011-12-29T22:00 2011-12-30T10:00 2011-12-30T22:00"},
		{"@daily", "Europe/Berlin", "2040-12-29T23:00 2040-12-30T23:00 2040-12-31T23:00 " +
			"2041-01-01T23:00"},
		// 1 January 2027 is a Friday.
		{"0 9 */1 * 1-5", "", "2027-01-01T09:00 2027-01-04T09:00"},
		{"0 9 */10 * sat", "", "2027-01-01T09:00 2027-01-02T09:00 2027-01-09T09:00 " +
			"2027-01-11T09:00"}, // Check refuses it, but it may be stored
		{"0 9 15 * */1", "", "2027-01-01T09:00 2027-01-15T09:00 2027-02-15T09:00"},
		{"0 9 * * mon/2", "", "2027-01-01T09:00 2027-01-04T09:00 2027-01-06T09:00"},
		{"0 9 * * SAT-sun", "", "2027-01-01T09:00 2027-01-02T09:00 2027-01-03T09:00 " +
			"2027-01-09T09:00"},
		{"@midnight", "", "2027-01-01T09:00 2027-01-02T00:00"},
		{" @DAILY", "", "2027-01-01T09:00 2027-01-02T00:00"},
		{"0 0 29 FEB *", "", "2096-02-29T00:00 2104-02-29T00:00"},
		{"0 0 13 * fri", "", "2027-01-08T00:00 2027-01-13T00:00 2027-01-15T00:00"},
		{"5,50/5 1-5/4 * * 6-7", "", "2027-01-03T01:55 2027-01-03T05:05 2027-01-03T05:50 " +
			"2027-01-03T05:55 2027-01-09T01:05"},
	} {
		cal, err := Schedule{Cron: c.cron, Zone: c.zone}.compile()
		if err != nil {
			t.Fatal(err)
		}
		times := strings.Fields(c.times)
		at, _ := time.Parse(layout, times[0])
		for _, want := range times[1:] {
			if at = cal.next(at); at.Format(layout) != want {
				t.Errorf("%q in %q: got %v, want %s", c.cron, c.zone, at, want)
			}
		}
	}
}

func TestWrongSchedulesAreRefused(t *testing.T) {
	for _, s := range []Schedule{
		{}, {Every: time.Hour, Zone: "UTC"}, {Every: time.Hour, Cron: "@daily"},
		{Cron: "@daily", Offset: time.Hour}, {Cron: "@daily", Zone: "Local"},
		{Cron: "@daily", Zone: "Mars/Olympus"}, {Cron: "TZ=UTC 0 0 * *"}, {Cron: "0 0 0 * * *"},
		{Cron: "0 0 30 2 *"}, {Cron: "60 * * * *"}, {Cron: "5-1 * * * *"}, {Cron: "*/0 * * * *"},
		{Cron: "*/90 * * * *"}, {Cron: "1, * * * *"}, {Cron: "* * 0 * *"}, {Cron: "@every 1h"},
	} {
		if s.Check() == nil {
			t.Errorf("got no error for %#v", s)
		}
	}
}

func TestARefusalNamesItsCause(t *testing.T) {
	for cron, want := range map[string]string{"@reboot": "words with @", "@every 1h": "use Every",
		"0 22-2 * * *": "backwards", "0 0 * * fri-mon": "backwards",
		"0 0 *,x * *": "does not fit", "0 9 */2 * 1-5": `write "1-31/2"`,
		"0 9 1 * */2": `write "0-7/2"`} {
		err := Schedule{Cron: cron}.Check()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", cron, err, want)
		}
	}
}

func FuzzCron(f *testing.F) {
	f.Add("5,50/5 1-5/4 * jan-jun 6-7", uint32(1_800_000_000))
	f.Fuzz(func(t *testing.T, text string, seconds uint32) {
		cal, err := Schedule{Cron: text, Zone: "America/Santiago"}.compile()
		if plain := plainCron(text); plainCron(plain) != plain {
			t.Fatalf("%q: got %q, which changes again", text, plain)
		}
		next := cal.next
		if at := time.Unix(int64(seconds), 0); err == nil &&
			(!next(at).After(at) || !next(next(at).Add(-1)).Equal(next(at))) {
			t.Fatalf("%q: got %v after %v", text, next(at), at)
		}
	})
}
