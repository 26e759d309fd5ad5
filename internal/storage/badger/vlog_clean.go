package badger

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"time"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/pb"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/badger/mapped"
	"github.com/hessonite/kv/internal/storage/badger/vlog"
)

// Badger frees the space of a long value only when a compaction has met the entry that replaced it.
// With few keys there is no compaction, and a single value that is replaced again and again fills
// the disk. So the engine cleans the value logs itself.
//
// It estimates from a sample of each finished log how much of it is live, and chooses the deadest.
// It reads those to their ends, and renews their live values (vlog_renew.go). Once neither a reader
// nor a recovery needs the old values, it removes the logs. A wrong estimate costs only time.

const (
	// renewEvery is how often the engine looks at the value logs.
	renewEvery = time.Second
	// samplesPerLog puts most estimates within a twentieth of the log.
	samplesPerLog = 128
	// logsPerTurn bounds how many logs one turn samples.
	logsPerTurn = 16
	// lookShare bounds the time that estimates and checks take: to one part in lookShare.
	lookShare = 20
	// politeKeys is how many keys a pass looks at before it lets others run. Without that, a writer
	// may have to wait until the scheduler takes the processor away, 10 ms later.
	politeKeys = 32
	// Others are busy if they write busyBytes within calmAfter.
	busyBytes = 1 << 20
	calmAfter = 30 * time.Second
	// Each start begins a new log. If more than maxSmallLogs have less than one part in smallLogShare
	// of a full one, they are merged.
	maxSmallLogs, smallLogShare = 16, 32
)

// cleaning is how far this work has come. Only the sweeper uses it.
type cleaning struct {
	of   *content
	logs map[uint64]*finishedLog

	// The engine chooses again when one of these has changed, and not before again.
	dead    int64 // content.dead
	urgency vlog.Urgency
	clean   uint64 // scrubCount.clean
	due     bool   // a log was finished, or the last turn has left work
	again   time.Time

	wrote int64     // Engine.written when others were last busy
	calm  time.Time // from then on they are not

	spent []uint64 // logs in which nothing is live any more
	past  uint64   // once all readers are here, nobody looks for anything in them
}

// finishedLog is a value log that is no longer written.
type finishedLog struct {
	size    int64 // on the disk
	entries int64
	sampled bool
	samples []logSample // those that were live at the last look
	// scrub is set if a part of the log cannot be read. A live value may lie there, so the log stays
	// until this pass of the scrub, or a later one, has read all live values.
	scrub   uint64
	dropped bool // Badger has yet to remove it, and waits until nobody reads anything
}

// logSample is an entry that stands for some bytes of its log.
type logSample struct {
	key     []byte
	version uint64
	bytes   int64
}

func (s *store) logSize() int64 { return s.db.Opts().ValueLogFileSize }

// clean does the next part of the work, if any is due.
func (e *Engine) clean(w *cleaning, c *content) error {
	if w.of != c {
		*w = cleaning{of: c, logs: map[uint64]*finishedLog{}}
	}
	total, err := w.list()
	if err != nil || len(w.logs) == 0 {
		return err
	}
	if len(w.spent) == 0 && e.cleaningIsDue(w, total) {
		err = e.renewDeadest(w)
		w.due = w.due || err != nil
	}
	if len(w.spent) > 0 { // also after an error, which may be a lack of space
		err = errors.Join(err, e.dropSpent(w))
	}
	return err
}

// list brings the list of logs up to date, and returns their size.
func (w *cleaning) list() (total int64, err error) {
	files, err := vlog.List(w.of.dir)
	if err != nil {
		return 0, err
	}
	delete(files, vlog.Newest(files))
	maps.DeleteFunc(w.logs, func(id uint64, _ *finishedLog) bool { return files[id] == nil })
	var finished []uint64
	for id, info := range files {
		if w.logs[id] == nil && info.Size() > vlog.HeaderSize {
			w.logs[id], w.due = &finishedLog{size: min(info.Size(), datadir.TakenBytes(info))}, true
			finished = append(finished, id)
		}
		total += info.Size()
	}
	vlog.LimitReadAhead(w.of.dir, finished)
	return total, nil
}

func (e *Engine) cleaningIsDue(w *cleaning, total int64) bool {
	c := w.of
	if now := e.written.Load(); now-w.wrote >= busyBytes {
		w.wrote, w.calm = now, time.Now().Add(calmAfter)
	}
	urgency := vlog.Calm
	if e.space.Full.Load() {
		urgency = vlog.Full
	} else if time.Now().Before(w.calm) && e.spaceToRenew(c) > 2*e.o.MinFree {
		urgency = vlog.Busy
	}
	dead := c.dead.Load()
	clean := c.scrubs.clean.Load()
	step := c.logSize() / 8
	switch {
	case urgency > w.urgency:
	case time.Now().Before(w.again), !w.due && dead-w.dead < step && clean == w.clean:
		return false
	}
	w.dead = dead
	w.urgency = urgency
	w.clean = clean
	w.due = false
	if urgency == vlog.Full || dead >= step || w.crowded() {
		return true
	}
	// Little has died since Open. Reading all logs for their samples pays only if they are too large.
	_, tables, _ := c.tables()
	return total >= (e.Held()-tables)*5/4
}

func (w *cleaning) isSmall(log *finishedLog) bool {
	return log.size < w.of.logSize()/smallLogShare
}

// crowded reports whether there are too many small logs.
func (w *cleaning) crowded() bool {
	small := 0
	for _, log := range w.logs {
		if w.isSmall(log) && !log.dropped && log.scrub <= w.clean {
			small++
		}
	}
	return small > maxSmallLogs
}

// renewDeadest chooses logs, and adds to w.spent those in which it has left nothing live.
func (e *Engine) renewDeadest(w *cleaning) error {
	c := w.of
	// A batch may have written to a listed log, and not be published yet. Its values would seem dead.
	if err := e.doOn(c, c.checkPublished); err != nil {
		return err
	}
	if err := w.takeSamples(e.quit); err != nil {
		return err
	}
	began := time.Now()
	usage, err := w.estimate(w.urgency == vlog.Full)
	if err != nil {
		return err
	}
	ids, more := vlog.Choose(usage, w.urgency, e.spaceToRenew(c))
	w.due = w.due || more
	if len(ids) > 0 { // a bad block could make a live value seem dead
		err = c.verifyTables(guard.Keys{From: layout.DataStart}, e.quit)
	}
	pause := time.Since(began)
	if w.urgency == vlog.Busy {
		pause *= lookShare
	}
	w.again = time.Now().Add(pause)
	if err != nil {
		return err
	}
	entries := int64(0)
	for _, id := range ids {
		entries += w.logs[id].entries
	}
	live, err := c.newLiveFilter(entries, e.quit)
	for i := 0; i < len(ids) && err == nil; i++ {
		err = e.spend(w, ids[i], live)
		w.past = c.readSeq.Load()
	}
	return err
}

func (c *content) checkPublished() error {
	if c.seq != c.readSeq.Load() {
		return errors.New("an install is not finished")
	}
	return nil
}

// spend renews the live values of a log. It adds the log to w.spent, unless damage may hide some.
func (e *Engine) spend(w *cleaning, id uint64, live *liveFilter) error {
	c, log := w.of, w.logs[id]
	whole, err := e.renewLog(c, id, live)
	if err == nil {
		err = c.withLedger(func(l *vlog.Ledger) error { return l.Check(id) })
	}
	switch {
	case err == nil && (whole || log.scrub > 0):
		w.spent = append(w.spent, id)
	case err == nil || errors.Is(err, storage.ErrDamaged) || errors.Is(err, mapped.ErrFault):
		if log.scrub == 0 {
			signal(c.findings.look)
		}
		log.scrub = c.scrubs.begun.Load() + 1
	default:
		return err
	}
	return nil
}

// withLedger calls f with the ledger, which it has brought up to date.
func (c *content) withLedger(f func(*vlog.Ledger) error) error {
	defer c.securing.begin()()
	if err := c.ledger.Update(c.logSize()); err != nil {
		return err
	}
	return f(c.ledger)
}

// takeSamples samples some of the logs that lack samples, the newest first.
func (w *cleaning) takeSamples(quit <-chan struct{}) error {
	taken := 0
	for _, id := range slices.Backward(slices.Sorted(maps.Keys(w.logs))) {
		if log := w.logs[id]; log.sampled {
			continue
		} else {
			taken++
			if taken > logsPerTurn || isClosed(quit) {
				w.due = true
			} else if err := mapped.Read(vlog.Path(w.of.dir, id), func(data []byte) error {
				return log.sample(data, w.of.dataKey)
			}); errors.Is(err, mapped.ErrFault) {
				log.sampled = true // it must not hold up the others, and spend will keep it
			} else if err != nil {
				return err
			}
		}
	}
	return nil
}

// sample divides a log into equal strides, and takes the entry at a random place in each. Fixed
// places could all fall on one kind of entry if writes follow a pattern.
func (l *finishedLog) sample(data []byte, dk *pb.DataKey) error {
	stride, r := len(data)/samplesPerLog+1, rand.New(rand.NewPCG(uint64(len(data)), 0))
	next := r.IntN(stride)
	l.samples, l.entries = nil, 0
	_, _, err := vlog.Walk(data, func(en vlog.Entry) error {
		l.entries++
		hits := 0
		for ; next < en.Offset+en.Size; next = (next/stride+1)*stride + r.IntN(stride) {
			hits++
		}
		if hits == 0 {
			return nil
		}
		key, version, err := en.Key(dk)
		// A file system that compresses, or keeps zeros as holes, makes a log take less than its length.
		share := int64(hits) * l.size / samplesPerLog
		l.samples = append(l.samples, logSample{bytes.Clone(key), version, share})
		return err
	})
	l.sampled = err == nil
	return err
}

// estimate returns the usage of the logs that may be cleaned. full says that the disk is.
func (w *cleaning) estimate(full bool) (usage []vlog.Usage, err error) {
	crowded := w.crowded() && !full
	for id, log := range w.logs {
		if !log.sampled || log.dropped || log.scrub > w.clean {
			continue
		}
		u := vlog.Usage{ID: id, Size: log.size}
		var live []logSample
		for _, s := range log.samples {
			if err := w.of.ifLive(s.key, s.version, func(*badger.Item) error {
				live, u.Live = append(live, s), u.Live+s.bytes
				return nil
			}); err != nil {
				return nil, err
			}
		}
		if crowded && w.isSmall(log) {
			u.Live = 0 // Choose then takes it, and it is too small to matter for the space
		}
		log.samples, usage = live, append(usage, u)
	}
	return usage, nil
}

// spaceToRenew returns how much may be renewed before anything is freed. That must not cause writes
// to be refused. Once they are, it may use the reserve, but not what deletions need. It leaves the
// reserve alone as long as somebody captures a shard, because nothing can be freed before that
// ends.
func (e *Engine) spaceToRenew(c *content) int64 {
	free, err := e.space.ReadFree()
	if err != nil || e.o.MinFree < 0 {
		return math.MaxInt64
	}
	c.mu.RLock()
	captured := len(c.captures) > 0
	c.mu.RUnlock()
	least := 2 * e.o.MinFree
	if e.space.Full.Load() && !captured {
		least = e.o.MinFree
	}
	space := free - least
	return max(space-space/8, 0) // others take some meanwhile
}

// dropSpent removes the value logs without live values. It leaves them as long as somebody reads at
// a sequence number at which they had some.
func (e *Engine) dropSpent(w *cleaning) error {
	c := w.of
	if ok, err := e.letGoUpTo(c, w.past); !ok {
		return err
	}
	spent := w.spent
	w.spent, w.due = nil, true
	// The space must be freed even if the ledger cannot be saved. That only slows the next Open.
	_ = c.withLedger(func(l *vlog.Ledger) error { l.Forget(spent...); return l.Save(c.fs) })
	for _, id := range spent {
		if w.logs[id] == nil {
			continue
		}
		if err := e.doOn(c, func() error { return c.dropLog(id) }); err != nil {
			return fmt.Errorf("remove value log %d: %w", id, err)
		}
		w.logs[id].dropped = true
		if err := c.hooks.at("clean: dropped"); err != nil {
			return err
		}
	}
	return nil
}

// dropLog lets Badger remove a value log without live values.
//
// Badger would first write again what it finds in the log, because it takes versions that were
// replaced for live ones until they are compacted. It must not do that. It would put them above all
// tables, with their old versions. If a deletion was compacted away further below, the deleted key
// would be back. So dropLog blanks the first entry of the log: there, Badger stops reading.
//
// The writer calls dropLog, because Badger reads here, without a lock, what a commit writes.
func (c *content) dropLog(id uint64) (err error) {
	defer c.guard(faults(), &err)
	f, err := os.OpenFile(vlog.Path(c.dir, id), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	if _, err = f.WriteAt(make([]byte, 64), guard.LogHeader); err == nil {
		vlog.FreeBlocks(f) // Badger may keep the file as long as somebody reads
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := guard.MarkDead(c.dir, id); err != nil {
		return err
	}
	return c.db.RunValueLogGC(1 - 1e-9)
}
