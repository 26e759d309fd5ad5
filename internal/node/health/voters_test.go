package health

import (
	"cmp"
	"fmt"
	"testing"
	"time"
)

func TestJudgeLeader(t *testing.T) {
	two := func(f Follower) []Follower {
		a, b := f, f
		a.ID, b.ID = "a", "b"
		return []Follower{a, b}
	}
	for _, c := range []struct {
		name string
		s    LeaderSigns
		want string
	}{
		{"well", LeaderSigns{Write: 20 * ms, Stall: 300 * ms, Followers: two(Follower{})}, ""},
		{"slow, and deaf", LeaderSigns{Write: 150 * ms, Followers: two(Follower{Mute: true})},
			"{unreachable [a b] 1s 0s false false} at 0s 200ms 400ms 600ms"},
		{"slow", LeaderSigns{Write: 150 * ms, Followers: two(Follower{})},
			"{slow disk [a b] 75ms 0s false false} at 0s 1s 2s 4s"},
		{"hung", LeaderSigns{Stall: 400 * ms,
			Followers: []Follower{{ID: "a", Delay: 1e9}, {ID: "b"}}},
			"{hung disk [b] 200ms 0s false false} at 0s 1s 2s 4s"},
		{"starved", LeaderSigns{Delay: 200 * ms, Followers: two(Follower{})},
			"{starved [a b] 3.2s 0s false false} at 6s 7s 8s"},
		{"all are starved", LeaderSigns{Delay: 200 * ms, Followers: two(Follower{Delay: 1e8})}, ""},
		{"its port is closed", LeaderSigns{Followers: two(Follower{Mute: true})},
			"{unreachable [a b] 1s 0s false false} at 0s 200ms 400ms 600ms"},
		{"its links break", LeaderSigns{Followers: two(Follower{Breaks: 1})},
			"{slow link [a b] 1s 0s false false} at 200ms 400ms 600ms 800ms"},
		{"slow, and its links break",
			LeaderSigns{Write: 150 * ms, Followers: two(Follower{Breaks: 1})},
			"{slow disk [a b] 75ms 0s false false} at 0s 200ms 400ms 600ms"},
		{"one link breaks",
			LeaderSigns{Followers: []Follower{{ID: "a", Breaks: 1}, {ID: "b"}}}, ""},
		{"it is far", LeaderSigns{Followers: two(Follower{RoundTrip: 400 * ms})},
			"{slow link [a b] 1.8s 100ms false false} at 1.5s 2.5s 3.5s"},
		{"one follower is far",
			LeaderSigns{Followers: []Follower{{ID: "a", RoundTrip: 1e9}, {ID: "b"}}}, ""},
		{"late answers of starved hosts", LeaderSigns{Delay: 1e8,
			Followers: two(Follower{RoundTrip: 400 * ms, Delay: 1e8})}, ""},
		{"a voter is missing", LeaderSigns{Missing: 1, Followers: []Follower{{ID: "a"}}},
			"{slow link [a] 1s 500ms true false} at 4s"},
		{"a voter is missing, and another cannot dial it",
			LeaderSigns{Missing: 1, Followers: []Follower{{ID: "a"}, {ID: "b", Mute: true}}},
			"{slow link [b] 1s 500ms false true} at 4s"},
		{"slow, and a majority needs it",
			LeaderSigns{Write: 150 * ms, Stall: time.Second, Followers: []Follower{{ID: "a"}}}, ""},
		{"slow, and the other follower is missing",
			LeaderSigns{Write: 150 * ms, Missing: 1, Followers: []Follower{{ID: "a"}}},
			"{slow link [a] 1s 500ms true false} at 4s"},
		{"slow, and three of five are a majority without it", LeaderSigns{Write: 150 * ms,
			Missing: 1, Followers: append(two(Follower{}), Follower{ID: "c"})},
			"{slow disk [a b c] 75ms 0s false false} at 0s 1s 2s 4s"},
		{"nobody answers", LeaderSigns{Stall: time.Minute}, ""},
	} {
		var memory LeaderMemory
		got, searches := "", 0
		length := 5 * time.Second
		if c.s.Delay > 0 { // a starved leader waits longest
			length = 9 * time.Second
		}
		for at := time.Duration(0); at < length && searches < 4; at += Period {
			c.s.Now, c.s.Leads = start.Add(at), true
			for i, f := range c.s.Followers {
				c.s.Followers[i].Breaks += min(f.Breaks, 1)
			}
			var v LeaderVerdict
			if v, memory = JudgeLeader(memory, c.s); len(v.To) > 0 {
				got = fmt.Sprint(cmp.Or(got, fmt.Sprint(v, " at")), " ", at)
				searches++
			}
		}
		if got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

// Either search may fail for good, so neither may keep the leader from the other.
func TestLeaderSearchesForAMissingAndAMuteVoterInTurns(t *testing.T) {
	var memory LeaderMemory
	var got []string
	s := LeaderSigns{Leads: true, Missing: 1,
		Followers: []Follower{{ID: "a"}, {ID: "b", Mute: true}}}
	for at := time.Duration(0); at < 10*time.Second; at += Period {
		var v LeaderVerdict
		s.Now = start.Add(at)
		if v, memory = JudgeLeader(memory, s); len(v.To) > 0 {
			got = append(got, fmt.Sprint(v.To, v.ReachAll))
		}
	}
	if want := "[[b] false [a b] true [b] false]"; fmt.Sprint(got) != want {
		t.Errorf("searches %v, want %v", got, want)
	}
}

func TestLeaderIsHeldDownOnlyIfAnotherHasLed(t *testing.T) {
	for _, replaced := range []bool{false, true} {
		var memory LeaderMemory
		s := LeaderSigns{Now: start, Delay: 200 * ms, Followers: []Follower{{ID: "a"}, {ID: "b"}}}
		searches := func(leads bool) (found bool) {
			for range 2 * leaderReliefAfter / Period {
				var v LeaderVerdict
				s.Now, s.Leads = s.Now.Add(Period), leads
				v, memory = JudgeLeader(memory, s)
				found = found || len(v.To) > 0
			}
			return found
		}
		searches(true)
		searches(false)
		if replaced {
			s.Followed = s.Now
		}
		if again := searches(true); again == replaced {
			t.Errorf("another has led: %v; it searches again: %v", replaced, again)
		}
	}
}
