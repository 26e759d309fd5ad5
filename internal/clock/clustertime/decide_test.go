package clustertime

import (
	"testing"
	"time"
)

const (
	ms   = time.Millisecond
	hour = time.Hour
)

func at(d time.Duration) span { return span{d, d} }

func walls(times ...time.Duration) (all []span) {
	for _, d := range times {
		all = append(all, at(d))
	}
	return all
}

func TestDecide(t *testing.T) {
	right, none := belief{agreed, at(0)}, belief{}
	behind, ahead := belief{agreed, at(-hour)}, belief{agreed, at(hour)}
	torn := belief{disputed, span{0, hour}}
	for name, c := range map[string]struct {
		old  belief
		poll poll
		want belief
		lost bool // the poll is of no help
	}{
		"one voter is believed": {old: right, poll: poll{voters: 1, walls: walls(hour)},
			want: ahead},
		"one of three is outvoted": {poll: poll{voters: 3, walls: walls(hour, 0, 0)}, want: right},
		"two of five are outvoted": {poll: poll{voters: 5, walls: walls(hour, hour, 0, 0, 0)},
			want: right},
		"the median of all decides": {poll: poll{voters: 3, walls: walls(hour, 0, -hour)},
			want: right},
		"a majority is believed": {old: right, poll: poll{voters: 3, walls: walls(hour, hour)},
			want: ahead},
		"one of two jumps": {old: right, poll: poll{voters: 2, walls: walls(hour, 0)},
			want: right},
		"one jumps, one is down": {old: right, poll: poll{voters: 3, walls: walls(hour, 0)},
			want: right},
		"a held time does not drift": {old: belief{agreed, at(400 * ms)}, poll: poll{voters: 3,
			walls: walls(hour, 0)}, want: right},
		"a held time outlasts two jumps": {old: right, poll: poll{voters: 3,
			walls: walls(hour, -hour)}, want: right},
		"a host that starts adopts": {poll: poll{voters: 3, walls: walls(hour, 0),
			beliefs: []belief{right}}, want: right},
		"nobody holds a time": {poll: poll{voters: 3, walls: walls(hour, 0),
			beliefs: []belief{none}}, want: torn},
		"both clocks refute the held time": {old: behind, poll: poll{voters: 3,
			walls: walls(hour, 0), beliefs: []belief{behind}}, want: torn},
		"a paused host takes the later time": {old: behind, poll: poll{voters: 3,
			walls: walls(-hour, 0), beliefs: []belief{right}}, want: right},
		"a paused host convinces nobody": {old: right, poll: poll{voters: 3,
			walls: walls(0, -hour), beliefs: []belief{behind}}, want: right},
		"a host that is cut off holds on": {old: right, poll: poll{voters: 3, walls: walls(hour)},
			want: right, lost: true},
		"a host that starts alone knows nothing": {poll: poll{voters: 3, walls: walls(hour)},
			want: none, lost: true},
		"a slow answer does not blur": {old: right, poll: poll{voters: 3,
			walls: []span{at(hour), {-9000 * ms, 9000 * ms}, {-9000 * ms, 9000 * ms}}},
			want: belief{agreed, span{-drift, drift}}},
		"a worker follows a step back": {old: ahead, poll: poll{walls: walls(hour),
			beliefs: []belief{right}}, want: right},
		"a worker takes the latest": {old: right, poll: poll{walls: walls(-hour, 0),
			beliefs: []belief{behind, right}}, want: right},
		"a worker shares a dispute": {old: right, poll: poll{walls: walls(0),
			beliefs: []belief{torn}}, want: torn},
	} {
		if got, helped := decide(c.old, c.poll); got != c.want || helped == c.lost {
			t.Errorf("%s: got %v, %t, want %v, %t", name, got, helped, c.want, !c.lost)
		}
	}
}

func TestAWallClockCountsOnlyNearTheAgreedTime(t *testing.T) {
	for skew, want := range map[time.Duration]time.Duration{
		0: 0, 250 * ms: 250 * ms, -100 * ms: -100 * ms, 300 * ms: 200 * ms, -400 * ms: -100 * ms,
		500 * ms: 0, hour: 0, minUnix: 0, maxUnix: 0,
	} {
		if lo, hi := (belief{agreed, at(0)}).offsets(skew); lo != want || hi != want {
			t.Errorf("a clock that is off by %v: got %v to %v, want %v", skew, lo, hi, want)
		}
	}
}

// Whatever one voter answers, two that agree keep their time.
func FuzzAnswer(f *testing.F) {
	f.Add(New(nil).Answer("a", nil))
	f.Add(Own(func() time.Time { return time.Unix(1<<40, 0) }).Answer("a", []byte{0xff}))
	f.Fuzz(func(t *testing.T, body []byte) {
		New(nil).Answer("a", body)
		p := poll{voters: 3, walls: walls(hour, hour)}
		p.add(decodeAnswer(body, 0, ms))
		got, _ := decide(belief{}, p)
		if got.source != agreed || (got.middle()-hour).Abs() > ms {
			t.Fatalf("got %v, want %v", got, hour)
		}
	})
}
