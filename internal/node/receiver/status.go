package receiver

import (
	"sync"
	"time"

	"github.com/hessonite/kv/checkpoint"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/replica"
)

// syncStatus is the progress of the current sync, or of the last one. Several attempts and rounds
// count as one sync, as long as each builds on what the earlier ones brought.
type syncStatus struct {
	rcv *Receiver
	p   checkpoint.Progress

	mu       sync.Mutex
	from     cluster.NodeID // the primary of the last connection
	linked   bool           // the current attempt has reached its primary
	unlinked bool           // the last error was a failure to reach a primary
	guess    extent         // expected size of a full shard that has yet to arrive
	deltas   int            // shards that arrive as deltas, of sizes that are not known beforehand
	headers  int            // headers of deltas that have arrived
	told     extent         // sum of the sizes in those headers
	logged   time.Time      // when progress was last logged: at most once a second
	came     int64          // bytes of incomplete frames that this attempt has received
	ahead    int64          // bytes of such frames that are shown as read
}

// extent is an amount of data.
type extent struct{ bytes, entries int64 }

// begin starts an attempt. It continues what an earlier one has staged, unless fresh is set.
func (s *syncStatus) begin(attempt replica.Attempt, fresh bool) {
	s.p.Begin(uint64(attempt), fresh, time.Now())
	s.p.Phase("connecting")
	s.mu.Lock()
	s.came = 0
	if fresh {
		s.ahead = 0
	}
	s.linked = false
	s.mu.Unlock()
	s.rcv.link.Touch()
}

// connected records that an attempt has reached a primary, perhaps after some tries. It clears the
// last error if that was a failure to reach a primary, or came from a sync with another one.
func (s *syncStatus) connected(attempt replica.Attempt, primary cluster.NodeID) {
	s.mu.Lock()
	if s.unlinked || s.from != primary {
		s.p.Fail(nil)
	}
	s.from = primary
	s.linked = true
	s.unlinked = false
	s.mu.Unlock()
	s.p.Begin(uint64(attempt), false, time.Now())
}

// expect sets what a round will bring, according to the primary's answer.
func (s *syncStatus) expect(a *wire.Answer) {
	kind := "delta"
	full := int64(0)
	deltas := 0
	for _, p := range a.Plans {
		switch {
		case p.Stream && p.Kind == storage.StageFull:
			kind = "full"
			full++
		case p.Stream:
			deltas++
		}
	}
	s.mu.Lock()
	s.guess = extent{a.Bytes / max(full, 1), a.Entries / max(full, 1)}
	s.deltas = deltas
	s.headers = 0
	s.told = extent{}
	s.mu.Unlock()
	s.p.Kind(kind)
	s.p.Phase("receiving")
	s.p.Expect(a.Bytes, a.Entries)
	s.rcv.link.Touch()
}

// beginShard corrects the estimate by the size in a shard's header. It assumes that the deltas that
// have yet to arrive are like those that have arrived.
func (s *syncStatus) beginShard(h checkpoint.ShardHeader) {
	if h.Bytes < 0 || h.Entries < 0 {
		return
	}
	is := extent{h.Bytes, h.Entries}
	s.mu.Lock()
	var was, rest extent
	if h.Kind == checkpoint.Full {
		was = s.guess
	} else {
		was = s.deltasLeft()
		s.headers++
		s.told.bytes += is.bytes
		s.told.entries += is.entries
		rest = s.deltasLeft()
	}
	s.mu.Unlock()
	s.p.Correct(is.bytes+rest.bytes-was.bytes, is.entries+rest.entries-was.entries)
}

// deltasLeft returns the expected size of the deltas whose headers have not arrived. The caller
// holds mu.
func (s *syncStatus) deltasLeft() extent {
	if s.headers == 0 {
		return extent{}
	}
	left := int64(max(s.deltas-s.headers, 0))
	return extent{s.told.bytes / int64(s.headers) * left, s.told.entries / int64(s.headers) * left}
}

// part counts the bytes of a large frame as they arrive. If the attempt ends before the frame is
// complete, the next attempt receives it again from the start. The progress that is shown stands
// still until the second try has come as far as the first.
func (s *syncStatus) part(bytes int64) {
	s.mu.Lock()
	s.came += bytes
	more := max(s.came-s.ahead, 0)
	s.ahead += more
	s.mu.Unlock()
	s.p.Add(more, 0, time.Now())
	s.rcv.link.Gained()
	s.report()
}

// whole returns what a complete frame adds to the bytes that part has counted.
func (s *syncStatus) whole(bytes int) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	counted := min(s.ahead, int64(bytes))
	s.ahead -= counted
	s.came = max(s.came-int64(bytes), 0)
	return int64(bytes) - counted
}

func (s *syncStatus) received(bytes, entries int) {
	s.p.Add(s.whole(bytes), int64(entries), time.Now())
	s.rcv.link.Gained()
	s.report()
}

// replaying records that the replay of the log has begun.
func (s *syncStatus) replaying(inPlace bool) {
	if inPlace {
		s.p.Kind("log")
	}
	s.p.Phase("catching up")
	s.rcv.link.Touch()
}

// replayed counts bytes of the log that were applied. behind is how many are left.
func (s *syncStatus) replayed(bytes int, behind int64) {
	s.p.Add(s.whole(bytes), 0, time.Now())
	s.p.Expect(behind, 0)
	s.rcv.link.Gained()
	s.report()
}

func (s *syncStatus) installing() { s.p.Phase("installing") }

func (s *syncStatus) done() {
	if st := s.p.Snapshot(time.Now()); st.Done {
		return
	}
	s.p.Phase("done")
	s.p.Done(time.Now())
	s.rcv.Counts.Done.Add(1)
	st := s.snapshot()
	s.rcv.log.Info("caught up with the primary", "attempt", st.Attempt, "kind", st.Kind,
		"bytes", st.ReadBytes, "entries", st.ReadEntries,
		"took", time.Since(st.Started).Round(time.Millisecond))
}

// failed records that an attempt failed. If the sync was done, it does nothing: a link that is lost
// later is no failure of the sync.
func (s *syncStatus) failed(err error) {
	if st := s.p.Snapshot(time.Now()); st.Done && !st.Running {
		return
	}
	s.mu.Lock()
	s.unlinked = !s.linked
	s.mu.Unlock()
	s.p.Fail(err)
	s.rcv.Counts.Failed.Add(1)
}

func (s *syncStatus) snapshot() checkpoint.Stats { return s.p.Snapshot(time.Now()) }

func (s *syncStatus) report() {
	now := time.Now()
	s.mu.Lock()
	due := now.Sub(s.logged) >= time.Second
	if due {
		s.logged = now
	}
	s.mu.Unlock()
	if !due || !s.rcv.log.IsInfo() {
		return
	}
	st := s.p.Snapshot(now)
	args := []any{"attempt", st.Attempt, "kind", st.Kind, "phase", st.Phase,
		"read", st.ReadBytes, "left", st.LeftBytes, "bytes_per_second", int64(st.BytesPerSecond)}
	// The current value: Stats.Percent stands still while writes make the rest longer.
	if st.TotalBytes > 0 {
		args = append(args, "percent", int(100*float64(st.ReadBytes)/float64(st.TotalBytes)))
	}
	s.rcv.log.Info("copying data from the primary", args...)
}
