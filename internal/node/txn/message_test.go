package txn

import (
	"bytes"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"os"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/node/conflict"
	"github.com/hessonite/kv/internal/node/read"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/scan"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testkit"
)

var update = flag.Bool("update", false, "write the golden files; only before their first release")

// SampleToken is the token of all samples.
const SampleToken = 0x7172737475767778

var (
	sampleKey  = []byte("{g}key")
	sampleSlot = cluster.KeySlot(sampleKey)
	sampleRun  = request.RunID{Age: request.Age{Time: 0x0102030405060708, Random: 0x11}, N: 300}
	// A bubble begins in the year 2000, so a home in a bubble accepts this ID.
	sampleTxn = record.ReceiptID{6: 1, 2, 3, 4, 5, 6, 7, 8, 9, 10}.At(946684800000 + 60000)
)

// sample is a value with its encoding.
type sample struct {
	name  string
	value any
	code  []byte
}

// format is a decoder. It also returns the encoding of what it has decoded.
type format func([]byte) (value any, again []byte, err error)

func messageFormat(b []byte) (any, []byte, error) {
	m, err := decodeMessage(b)
	return m, m.encode(), err
}

func answerFormat(b []byte) (any, []byte, error) {
	a, err := decodeAnswer(b)
	return a, a.encode(), err
}

func runFormat(b []byte) (any, []byte, error) {
	d, e := codec.Decoder{B: b}, codec.Encoder{}
	r := request.ReadRun(&d)
	request.PutRun(&e, &r)
	return r, e.B, d.End()
}

func sampleMessages() (list []sample) {
	run := request.Run{ID: sampleRun}
	withToken := request.Run{ID: sampleRun, Tokens: []uint64{SampleToken}}
	add := func(name string, m *message) { list = append(list, sample{name, m, m.encode()}) }
	keys := []storage.Key{{Slot: sampleSlot, Key: sampleKey}}
	q := scan.KeyQuery{Slots: cluster.AllSlots()}
	q.Range, q.Limit, q.Bytes = storage.PrefixRange([]byte("{g}")), pageItems, read.PageBytes
	narrow := q
	narrow.Slots, narrow.Range = cluster.Slots(64, 8191), q.Between([]byte("{g}b"), []byte("{g}y"))
	narrow.Reverse, narrow.KeysOnly, narrow.Limit = true, true, 2
	slots, none := []cluster.Slot{1, sampleSlot}, []byte{}
	ops := []request.Op{
		{Kind: request.OpSet, Key: sampleKey, Value: []byte("value"), Old: none, TTL: 5000},
		{Kind: request.OpAdd, Key: []byte("{g}sum"), Value: none, Old: none, Delta: -2,
			Evictable: true},
		{Kind: request.OpDelete, Key: []byte("{g}gone"), Value: none, Old: none},
	}
	add("read", &message{kind: msgRead, run: run, mode: conflict.Exclusive, keys: keys})
	add("read of a snapshot",
		&message{kind: msgRead, run: withToken, mode: conflict.Cut, keys: keys})
	add("page", &message{kind: msgPage, run: run, mode: conflict.Shared, query: narrow})
	add("check", &message{kind: msgCheck, run: withToken})
	add("end", &message{kind: msgEnd, run: run})
	add("lock", &message{kind: msgLock, run: run, mode: conflict.Cut, query: q, yes: true,
		hold: 100 * time.Millisecond})
	add("pin", &message{kind: msgPin, run: withToken})
	add("prepare", &message{kind: msgPrepare, run: request.Run{ID: sampleRun, Reads: true},
		txn: sampleTxn, home: sampleSlot, ops: ops})
	add("renew", &message{kind: msgRenew, run: run})
	add("commit", &message{kind: msgCommit, run: run, txn: sampleTxn, home: sampleSlot,
		slots: slots})
	add("commit of a last agent", &message{kind: msgCommit, txn: sampleTxn, home: sampleSlot,
		run: request.Run{ID: sampleRun, Reads: true, Tokens: []uint64{SampleToken}},
		ops: ops, slots: slots[:1]})
	add("resolve", &message{kind: msgResolve, run: run, txn: sampleTxn, home: 1, slots: slots,
		yes: true})
	add("ask", &message{kind: msgAsk, run: run, txn: sampleTxn, home: sampleSlot, yes: true})
	add("forget", &message{kind: msgForget,
		done: []finished{{sampleTxn, 1, false}, {sampleTxn, sampleSlot, true}}})
	add("capture", &message{kind: msgCapture, run: withToken,
		query: scan.KeyQuery{Slots: cluster.AllSlots()},
		since: Since{{1}: cluster.NewVersion(cluster.GroupID{1}, 3, 4), {2}: {}}})
	return list
}

// sharingMessages are those that feature level 6 adds.
func sharingMessages() (list []sample) {
	run, none := request.Run{ID: sampleRun}, []byte{}
	add := func(name string, m *message) { list = append(list, sample{name, m, m.encode()}) }
	add("read with a shared lock", &message{kind: msgRead, run: run, mode: conflict.Exclusive,
		keys: []storage.Key{{Slot: sampleSlot, Key: sampleKey}}, shared: 1, yes: true})
	add("abandon", &message{kind: msgEnd, run: run, yes: true})
	add("prepare of a guard", &message{kind: msgPrepare, run: run, txn: sampleTxn, home: 1,
		ops: []request.Op{{Kind: request.OpRequire, Cond: request.CondValue, Key: sampleKey,
			Value: none, Old: []byte("holder")}}})
	add("commit beside a guard",
		&message{kind: msgCommit, run: run, txn: sampleTxn, home: sampleSlot,
			ops: []request.Op{{Kind: request.OpDelete, Key: sampleKey, Value: none, Old: none}}})
	return list
}

// localMessages are those that feature level 8 adds.
func localMessages() (list []sample) {
	add := func(name string, m *message) { list = append(list, sample{name, m, m.encode()}) }
	keys := []storage.Key{{Slot: sampleSlot, Key: sampleKey}}
	span := request.Span{Slots: cluster.Slots(64, 8191),
		Range: storage.PrefixRange([]byte("{g}")).Between([]byte("{g}b"), []byte("{g}y"))}
	var d request.Digester
	d.Add([]request.Item{{Key: sampleKey, Value: []byte("value"), ExpiresAt: 5,
		Version: cluster.NewVersion(cluster.GroupID{1, 2}, 3, 4)}, {}})
	add("adopt keys", &message{kind: msgAdopt, yes: true, plain: true, run: request.Run{
		ID: sampleRun, Reads: true, Local: &request.ReadSet{Keys: keys, Digest: d.Take()}}})
	add("adopt a page", &message{kind: msgAdopt, run: request.Run{ID: sampleRun, Reads: true,
		Tokens: []uint64{SampleToken}, Local: &request.ReadSet{Pages: []request.Page{
			{Span: span, Reverse: true, KeysOnly: true, Count: 2, Digest: d.Take()}}}}})
	add("lock ahead", &message{kind: msgLockAhead, run: request.Run{ID: sampleRun},
		mode: conflict.Exclusive, locks: &read.Locks{Keys: keys, SharedKeys: 1,
			Spans: []request.Span{span}}})
	return list
}

// earlyMessages are those that feature level 10 adds.
func earlyMessages() (list []sample) {
	add := func(name string, m *message) { list = append(list, sample{name, m, m.encode()}) }
	run, keys := request.Run{ID: sampleRun}, []storage.Key{{Slot: sampleSlot, Key: sampleKey}}
	add("early read",
		&message{kind: msgRead, run: run, mode: conflict.Exclusive, keys: keys, early: true})
	add("early lock ahead", &message{kind: msgLockAhead, run: run, mode: conflict.Exclusive,
		locks: &read.Locks{Keys: keys}, early: true})
	add("await", &message{kind: msgAwait, run: run, yes: true,
		owed: cluster.NewVersion(cluster.GroupID{1, 2}, 3, 4)})
	return list
}

// queryMessages are those that feature level 11 adds.
func queryMessages() (list []sample) {
	add := func(name string, m *message) { list = append(list, sample{name, m, m.encode()}) }
	withToken := request.Run{ID: sampleRun, Tokens: []uint64{SampleToken}}
	q := scan.KeyQuery{Slots: cluster.AllSlots()}
	q.Range, q.Limit, q.Bytes = storage.PrefixRange([]byte("{g}")), 1, read.PageBytes
	add("lock for a query", &message{kind: msgLock, run: request.Run{ID: sampleRun},
		mode: conflict.Cut, query: q, hold: 100 * time.Millisecond, ofQuery: true})
	add("pin for a query", &message{kind: msgPin, run: withToken, ofQuery: true})
	q.KeysOnly, q.Limit = true, 1_000_000
	add("count", &message{kind: msgCount, run: withToken, mode: conflict.Cut, query: q, yes: true,
		lastsUntil: 300})
	run, keys := request.Run{ID: sampleRun}, []storage.Key{{Slot: sampleSlot, Key: sampleKey}}
	add("read that pins", &message{kind: msgRead, run: run, mode: conflict.Cut, keys: keys,
		pin: &pinScope{[]byte("{g}"), cluster.Slots(64, 8191)}})
	add("last read", &message{kind: msgRead, run: run, keys: keys, isLast: true})
	return list
}

// queryAnswers are those that feature level 11 adds.
func queryAnswers() []sample {
	a := answer{served: cluster.AllSlots(), cursor: sampleKey, count: 300, items: []request.Item{}}
	b := answer{served: cluster.AllSlots(), expiring: true, items: []request.Item{}}
	return []sample{{"answer: count", a, a.encode()}, {"answer: expiring", b, b.encode()}}
}

func sampleAnswers() (list []sample) {
	add := func(name string, a answer) { list = append(list, sample{name, a, a.encode()}) }
	v, none := cluster.NewVersion(cluster.GroupID{1, 2}, 3, 4), []request.Item{}
	add("answer: done", answer{items: none})
	add("answer: moved", answer{moved: true, served: cluster.Slots(0, 63), items: none})
	add("answer: page", answer{served: cluster.AllSlots(), token: SampleToken, cursor: sampleKey,
		items: []request.Item{{Key: sampleKey, Value: []byte("value"), Version: v, ExpiresAt: 5}}})
	add("answer: another time", answer{wanted: sampleTxn.Time(), items: none})
	add("answer: committed", answer{outcome: committed, version: v, items: none})
	add("answer: intents left", answer{outcome: committed, left: []cluster.Slot{1, 2}, items: none})
	add("answer: aborted", answer{outcome: aborted, items: none})
	add("answer: forgotten", answer{outcome: forgotten, items: none})
	return list
}

// checkGolden compares samples with the lines of a file, and decodes those lines.
func checkGolden(t *testing.T, file string, decode format, samples []sample) {
	t.Helper()
	var text []byte
	for _, s := range samples {
		text = fmt.Appendf(text, "%s: %s\n", s.name, hex.EncodeToString(s.code))
		if got, _, err := decode(s.code); err != nil || !reflect.DeepEqual(got, s.value) {
			t.Errorf("%s is read as\n%+v, want\n%+v: %v", s.name, got, s.value, err)
		}
	}
	if *update {
		if err := os.WriteFile(file, text, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(file); err != nil || !bytes.Equal(text, want) {
		t.Errorf("the format has changed:\n%s\nwant:\n%s\n%v", text, want, err)
	}
}

func TestGoldenMessages(t *testing.T) {
	checkGolden(t, "testdata/wire1-level5-messages.txt", messageFormat, sampleMessages())
	checkGolden(t, "testdata/wire1-level6-messages.txt", messageFormat, sharingMessages())
	checkGolden(t, "testdata/wire1-level8-messages.txt", messageFormat, localMessages())
	checkGolden(t, "testdata/wire1-level10-messages.txt", messageFormat, earlyMessages())
	checkGolden(t, "testdata/wire1-level11-messages.txt", messageFormat, queryMessages())
	checkGolden(t, "testdata/wire1-level5-answers.txt", answerFormat, sampleAnswers())
	checkGolden(t, "testdata/wire1-level11-answers.txt", answerFormat, queryAnswers())
}

func TestIncompleteMessagesAreRefused(t *testing.T) {
	keys := []storage.Key{{Key: sampleKey}}
	for _, m := range []*message{
		{}, {kind: msgCount + 1}, {kind: msgRead}, {kind: msgPrepare}, {kind: msgCommit},
		{kind: msgResolve}, {kind: msgPin}, {kind: msgCheck, mode: conflict.Cut + 1},
		{kind: msgAsk, home: cluster.NumSlots}, {kind: msgCapture},
		{kind: msgCommit, slots: []cluster.Slot{cluster.NumSlots}},
		{kind: msgForget, done: make([]finished, maxForgets+1)},
		{kind: msgAdopt}, {kind: msgCheck, run: request.Run{Local: &request.ReadSet{}}},
		{kind: msgLockAhead, locks: &read.Locks{SharedKeys: 1}},
		{kind: msgLockAhead, locks: &read.Locks{Spans: make([]request.Span, 1)}},
		{kind: msgCount, query: scan.KeyQuery{Slots: cluster.AllSlots()}},
		{kind: msgRead, keys: keys, mode: conflict.Cut}, // it neither has a cut, nor pins one
		{kind: msgRead, keys: keys, pin: &pinScope{slots: cluster.AllSlots()}},
	} {
		if _, err := decodeMessage(m.encode()); !errors.Is(err, codec.ErrMalformed) {
			t.Errorf("%.200s: %v", fmt.Sprintf("%+v", m), err)
		}
	}
	for _, s := range slices.Concat(sampleMessages(), localMessages(), earlyMessages(),
		queryMessages()) {
		for n := range len(s.code) {
			if _, err := decodeMessage(s.code[:n]); err == nil {
				t.Errorf("%s is accepted with %d of %d bytes", s.name, n, len(s.code))
			}
		}
	}
}

// fuzzFormat checks that a decoder refuses its input, or returns something that it can encode and
// decode again. Whatever lengths the input announces, it allocates little.
func fuzzFormat(f *testing.F, decode format, samples []sample) {
	for _, s := range samples {
		f.Add(s.code)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		var code []byte
		var err error
		if used := testkit.Allocated(func() { _, code, err = decode(b) }); used > uint64(
			256*len(b)+testkit.AllocSlack) {
			t.Fatalf("%d bytes were allocated for %d", used, len(b))
		}
		if err != nil {
			if !errors.Is(err, codec.ErrMalformed) {
				t.Fatalf("an error of no type: %v", err)
			}
			return
		}
		if _, again, err := decode(code); err != nil || !bytes.Equal(again, code) {
			t.Fatalf("%x became %x, and then %x: %v", b, code, again, err)
		}
	})
}

func FuzzMessage(f *testing.F) {
	fuzzFormat(f, messageFormat,
		slices.Concat(sampleMessages(), sharingMessages(), localMessages(), queryMessages()))
}

func FuzzAnswer(f *testing.F) {
	fuzzFormat(f, answerFormat, slices.Concat(sampleAnswers(), queryAnswers()))
}

func FuzzRun(f *testing.F) {
	var e codec.Encoder
	request.PutRun(&e, &request.Run{ID: sampleRun, Reads: true, Tokens: []uint64{1, SampleToken}})
	fuzzFormat(f, runFormat, []sample{{code: e.B}})
}

// SampleMessages returns encoded samples by their names, for the tests that need a whole node.
func SampleMessages() map[string][]byte {
	codes := map[string][]byte{}
	for _, s := range sampleMessages() {
		codes[s.name] = s.code
	}
	return codes
}

// TokenOf returns the token of an encoded answer.
func TokenOf(b []byte) (uint64, error) {
	a, err := decodeAnswer(b)
	return a.token, err
}

func (m *message) encode() []byte { return encoded(m.put) }
func (a *answer) encode() []byte  { return encoded(a.put) }

func encoded(f func(*codec.Encoder)) []byte {
	var e codec.Encoder
	f(&e)
	return e.B
}
