package guard

import (
	"bytes"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/internal/testing/testkit"
)

// Another compaction may take a table over before the one that has made it says that it is done.
func TestTableThatWasTakenOver(t *testing.T) {
	c := compaction{above: 5, keys: []uint64{100, 100, 30}, seen: map[uint64]uint32{}}
	c.see([]badger.TableInfo{{ID: 3, KeyCount: 30}, {ID: 6, KeyCount: 100}})
	c.see([]badger.TableInfo{{ID: 7, KeyCount: 100}})
	if n := c.lost(); n != 30 {
		t.Errorf("%d keys count as lost, want 30", n)
	}
	c.see([]badger.TableInfo{{ID: 8, KeyCount: 30}})
	if n := c.lost(); n != 0 {
		t.Errorf("%d keys count as lost, want none", n)
	}
}

// What this package listens for is what Badger says, word for word.
func TestBadgerSays(t *testing.T) {
	file, _ := runtime.FuncForPC(reflect.ValueOf(badger.Open).Pointer()).FileLine(0)
	dir := filepath.Dir(file)
	if _, err := os.Stat(dir); err != nil {
		t.Logf("Badger's source is not at hand: %v", err)
		return
	}
	var source []byte
	for _, name := range []string{"levels.go", "value.go", "db.go"} {
		b, err := os.ReadFile(filepath.Join(dir, name))
		check(t, err)
		source = append(source, b...)
	}
	for _, says := range []string{MsgAdded, MsgDone, MsgHasRead, msgFlushes, msgFailed, msgNotOpen,
		msgStall, msgFlattens, msgClosesLogs} {
		if !bytes.Contains(source, []byte(strings.TrimSuffix(strconv.Quote(says), `"`))) {
			t.Errorf("Badger does not say %q any more", says)
		}
	}
}

// Other errors of Badger's are no stall.
func TestNoStall(t *testing.T) {
	s := NewStalls("dir", func(error) { t.Error("told of a stall") })
	s.inspect("error while deleting a file: no such file")
	done := make(chan struct{})
	close(done)
	if !s.wait(done) {
		t.Error("gave up without a stall")
	}
}

// A call that began before a Reset hears of a stall that comes after it.
func TestStallAfterReset(t *testing.T) {
	s := NewStalls("dir", func(error) {})
	seen := s.Seen()
	s.Reset()
	s.note()
	select {
	case <-seen:
	default:
		t.Error("the call does not hear of the stall")
	}
	s.Reset()
	select {
	case <-s.Seen():
		t.Error("the stall is not forgotten")
	default:
	}
}

var check = testkit.Must

func TestRunningCompactionLimitsDiscards(t *testing.T) {
	w := NewMonitor("", &Descriptors{}, nil, func() error { return nil }, nil)
	w.Committed.Store(5)
	w.Close() // or the compaction waits for a database
	w.builds(0, 1, 0)
	w.Committed.Store(9)
	during := w.DiscardLimit()
	if w.done(0); during != 5 || w.DiscardLimit() < 9 {
		t.Errorf("got the limits %d and %d", during, w.DiscardLimit())
	}
}
